package consensus

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
)

// ledger is the replicated state of one node, as of one index of the log.
type ledger struct {
	State State // immutable; without the bulk keys
	Index uint64
	// Halted is set when the log has a command that this release does not know.
	// The state stays as it is: to go on would make it differ from the others'.
	Halted bool

	size int64       // the sum of entrySize over all keys
	bulk *bulkValues // shared with later ledgers, so it may be newer than Index
}

// bulkValues holds the keys that Config.Bulk selects. They change in place, so the cost of a
// write does not depend on their number.
type bulkValues struct {
	selects func(key string) bool

	mu      sync.RWMutex
	entries map[string]Entry
}

func newLedger(bulk func(key string) bool) ledger {
	return ledger{bulk: &bulkValues{selects: bulk, entries: map[string]Entry{}}}
}

func (l *ledger) get(key string) (Entry, bool) {
	if e, ok := l.State.KV[key]; ok {
		return e, true
	}
	l.bulk.mu.RLock()
	defer l.bulk.mu.RUnlock()
	e, ok := l.bulk.entries[key]
	return e, ok
}

// sizeOf returns how much a key counts toward MaxStore at present; 0 if it does not exist.
func (l *ledger) sizeOf(key string) int64 {
	if e, ok := l.get(key); ok {
		return entrySize(key, e.Value)
	}
	return 0
}

// apply runs the command of a log entry, and halts if this release does not know it.
func (l *ledger) apply(index uint64, data []byte) (c Command, r Result) {
	if json.Unmarshal(data, &c) != nil {
		c = Command{} // version 0: unknown
	}
	before := l.sizeOf(c.Key)
	if l.bulk.selects(c.Key) {
		r = l.applyBulk(c)
	} else {
		l.State, r = Apply(l.State, c)
	}
	l.size += l.sizeOf(c.Key) - before
	l.Index, l.Halted = index, l.Halted || r.Outcome == Unknown
	return c, r
}

// applyBulk runs Apply on a state that holds only the command's key, and keeps the outcome.
func (l *ledger) applyBulk(c Command) Result {
	l.bulk.mu.Lock()
	defer l.bulk.mu.Unlock()
	narrow := l.State
	narrow.KV = nil
	if e, ok := l.bulk.entries[c.Key]; ok {
		narrow.KV = map[string]Entry{c.Key: e}
	}
	next, r := Apply(narrow, c)
	if e, ok := next.KV[c.Key]; ok {
		l.bulk.entries[c.Key] = e
	} else {
		delete(l.bulk.entries, c.Key)
	}
	next.KV = l.State.KV
	l.State = next
	return r
}

// snapshot is the content of a snapshot file.
type snapshot struct {
	State State  `json:"state"`
	Index uint64 `json:"index"`
}

// snapshot returns a copy with all keys. Only the goroutine that applies entries may call it.
func (l *ledger) snapshot() *snapshot {
	s := &snapshot{State: l.State, Index: l.Index}
	s.State.KV = maps.Clone(l.bulk.entries)
	maps.Copy(s.State.KV, l.State.KV)
	return s
}

// restore replaces the ledger by a snapshot. It accepts any size: releases before capability 4 had
// no MaxStore, and snapshots come only from this node's disk and from authenticated members.
func (l *ledger) restore(r io.Reader) error {
	var s snapshot
	if err := json.NewDecoder(r).Decode(&s); err != nil {
		return fmt.Errorf("reading the snapshot: %w", err)
	}
	*l = newLedger(l.bulk.selects)
	l.State, l.Index = s.State, s.Index
	l.State.KV = make(map[string]Entry) // the decoded map would keep the room of the bulk keys
	for key, e := range s.State.KV {
		l.size += entrySize(key, e.Value)
		if l.bulk.selects(key) {
			l.bulk.entries[key] = e
		} else {
			l.State.KV[key] = e
		}
	}
	return nil
}

// BulkKeys returns the keys that Config.Bulk selects, as this node knows them, in no order.
func (n *Node) BulkKeys() []string {
	bulk := n.state.Load().bulk
	bulk.mu.RLock()
	defer bulk.mu.RUnlock()
	return slices.Collect(maps.Keys(bulk.entries))
}
