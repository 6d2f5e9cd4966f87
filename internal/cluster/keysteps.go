package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// keyStep is one of the three steps of a key rotation. Each is done on every node before the next
// begins, so every node always accepts the key that every other one uses:
//
//	accept: the new key is accepted in addition to the current one
//	use:    the new key is the primary one; the previous one is still accepted
//	drop:   the previous key is no longer accepted
//
// Every step is first written to encrypt_key_file. If one fails, all nodes can still communicate,
// and the command can be run again.
//
// Two concurrent rotations could leave nodes with different keys, so a node takes part in one at a
// time and rejects the steps of any other.
type keyStep struct {
	Step string `json:"step"`
	Key  []byte `json:"key"`
	From string `json:"from"` // name of the node that leads the rotation
}

var keySteps = []string{"accept", "use", "drop"}

// apply returns the keys after the step, the primary one first, or nil for an unknown step.
func (q *keyStep) apply(keys [][]byte) [][]byte {
	rest := slices.DeleteFunc(slices.Clone(keys), func(k []byte) bool { return bytes.Equal(k, q.Key) })
	switch q.Step {
	case "accept":
		return append(rest, q.Key)
	case "use":
		return append([][]byte{q.Key}, rest...)
	case "drop":
		return [][]byte{q.Key}
	}
	return nil
}

// keyChange is the last rotation that a node has taken part in.
type keyChange struct {
	key  []byte
	from string
	at   time.Time // of its last step
	done bool
}

// rotationLockTime is how long after its last step an abandoned rotation blocks those of other
// nodes.
const rotationLockTime = time.Minute

// admit records a step, or returns why it is not allowed now.
func (c *keyChange) admit(q *keyStep, now time.Time) error {
	if c.key != nil && !bytes.Equal(c.key, q.Key) {
		if q.Step != "accept" {
			return fmt.Errorf("%s has started another key rotation in the meantime", c.from)
		}
		if left := rotationLockTime - now.Sub(c.at); !c.done && c.from != q.From && left > 0 {
			return fmt.Errorf("%s is rotating the cluster's key; wait until it is done, or %s if that was abandoned", c.from, left.Round(time.Second))
		}
	}
	*c = keyChange{key: q.Key, from: q.From, at: now, done: q.Step == "drop"}
	return nil
}

// keyPath is where a node receives a keyStep.
const keyPath = "/v1/cluster/key"

func (mgr *Manager) rotationRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST "+keyPath, mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		var q keyStep
		if !host.ReadLenient(w, r, &q) {
			return
		}
		host.Respond(w, struct{}{}, http.StatusConflict, m.rotator.handleStep(r.Context(), q))
	}))
}

// handleStep does one step on this node. It forwards the first step to the nodes that it has
// recently admitted: they have only the previous key, and no other member knows them yet.
func (r *keyRotator) handleStep(ctx context.Context, q keyStep) error {
	if err := r.keys.applyStep(&q); err != nil || q.Step != "accept" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, keyStepTimeout*4/5)
	defer cancel()
	for name, since := range r.keys.joiningNodes {
		err := errors.New("it has not joined yet")
		for err != nil && time.Since(since) < joinTimeout {
			for _, p := range r.peers() {
				if p.Name == name && p.Alive {
					err = host.Do(ctx, r.transport, p.Addr, keyPath, q, nil)
				}
			}
			if err != nil && !clock.Wait(ctx, 50*time.Millisecond) {
				return fmt.Errorf("%s is joining the cluster and would keep only the previous key: %w", name, err)
			}
		}
	}
	return nil
}
