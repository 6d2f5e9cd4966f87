package mesh

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
)

// Limits of PublishValue. A value with its key fits one gossip datagram.
const (
	// MaxValueSize is the largest value, in bytes.
	MaxValueSize = 640
	// MaxValues is how many keys a node may publish at a time.
	MaxValues = 16
)

// valuePrefix starts the piece key of a value.
const valuePrefix = "kv/"

var valueKey = regexp.MustCompile(`^[a-z0-9/_.-]{1,64}$`)

// PublishValue gossips a small value of this node under a key, replacing the previous one. An empty
// value withdraws the key. The mesh does not interpret values, and they last until the Mesh is shut
// down. A key has 1 to 64 of the characters a-z, 0-9 and "/_.-".
//
// It fails, and changes nothing, for an invalid key or beyond MaxValueSize or MaxValues.
func (m *Mesh) PublishValue(key string, value []byte) error {
	if !valueKey.MatchString(key) {
		return fmt.Errorf("invalid gossip key %q; use 1 to 64 of the characters a-z, 0-9 and /_.-", key)
	}
	if len(value) > MaxValueSize {
		return fmt.Errorf("the gossip value %q has %d bytes, but at most %d are allowed", key, len(value), MaxValueSize)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(value) == 0 && m.values[valuePrefix+key] == nil {
		return nil
	}
	next := make(map[string]json.RawMessage, len(m.values)+1)
	maps.Copy(next, m.values)
	if len(value) == 0 {
		delete(next, valuePrefix+key)
	} else {
		next[valuePrefix+key], _ = json.Marshal(value) // bytes cannot fail
	}
	if len(next) > MaxValues {
		return fmt.Errorf("cannot gossip %q, because this node already publishes %d values", key, MaxValues)
	}
	m.values = next
	m.flushLocked(false)
	return nil
}

// Values returns what each known member, this node included, has published under a key since it
// started, by UUID. A member that is dead or has left keeps its value until it is forgotten.
// Changes are signalled by Watch.
func (m *Mesh) Values(key string) map[string][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string][]byte{}
	for uuid, member := range m.members {
		doc := m.table[uuid]
		if doc == nil || doc.boot < member.Boot {
			continue // nothing is known of its current start
		}
		var value []byte
		if json.Unmarshal(doc.pieces[valuePrefix+key].Body, &value) == nil && len(value) > 0 {
			out[uuid] = value
		}
	}
	return out
}
