package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// MaxStore limits the total size of all keys and values in bytes; each key counts 64 bytes more. A
// snapshot is at most a third larger.
const MaxStore = 128 << 20

// keyOverhead covers the revision and the punctuation of one key in a snapshot.
const keyOverhead = 64

// ErrFull means that nothing was written, because the store would have exceeded MaxStore.
var ErrFull = errors.New("the store is full")

// full is the leader's reply to such a write. Apply never returns it, because nodes of different
// releases must agree on every entry of the log.
const full Outcome = "the store is full"

// entrySize returns how much a key and its value count toward MaxStore.
func entrySize(key string, value []byte) int64 {
	quoted, _ := json.Marshal(key) // a snapshot needs up to six bytes for one of a key
	return int64(len(quoted) - len(`""`) + len(value) + keyOverhead)
}

// quota is the space that a leader has promised to writes that are not applied yet.
type quota struct {
	mu       sync.Mutex
	reserved int64
}

// reserve claims space for a put, or reports false. A put that does not enlarge the store always
// fits. It claims its whole size all the same, since its key may be deleted first.
func (n *Node) reserve(q *quota, c *Command) (release func(), fits bool) {
	size := entrySize(c.Key, c.Value)
	q.mu.Lock()
	defer q.mu.Unlock()
	now := n.state.Load()
	growth := size - now.sizeOf(c.Key)
	if growth > 0 && now.size+q.reserved+growth > n.cfg.limit && !n.cfg.Essential(c.Key) {
		return nil, false
	}
	q.reserved += size
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.reserved -= size
	}, true
}

// reserving is the future of a put. Its reservation ends when Raft is done with the entry, which
// can be later than the writer waits.
type reserving struct {
	raft.ApplyFuture
	release func()
}

func (f reserving) Error() error {
	defer f.release()
	return f.ApplyFuture.Error()
}

// submit hands a command to Raft if it fits. Otherwise the future is nil, and the answer says why.
// The caller must call the future's Error exactly once.
func (n *Node) submit(ctx context.Context, inst *instance, c *Command, raw []byte, timeout time.Duration) (raft.ApplyFuture, answer) {
	if c.Op != OpPut {
		return inst.raft.Apply(raw, timeout), answer{}
	}
	if !n.catchUpAsLeader(ctx, inst, timeout) || !n.awaitTrim(inst, len(raw), timeout) {
		return nil, answer{Retry: true}
	}
	release, fits := n.reserve(&inst.quota, c)
	if !fits {
		// The index lets the writer's node catch up, so that it reports the current size.
		return nil, answer{Outcome: full, Index: n.state.Load().Index}
	}
	return reserving{inst.raft.Apply(raw, timeout), release}, answer{}
}

// withUsage adds the size of the store and its limit to an error.
func (n *Node) withUsage(err error) error {
	return fmt.Errorf("%w (%.1f MiB used, and the limit is %d MiB)", err, float64(n.state.Load().size)/(1<<20), n.cfg.limit>>20)
}
