// Package snapshot caches the state that the vrrp process reported last, so that the rest of the
// control process can read it without waiting for that process.
package snapshot

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// Cache holds the newest complete snapshot. It is safe for concurrent use.
type Cache struct {
	lastSeq  atomic.Uint64 // of the last snapshot request
	mu       sync.Mutex
	snapshot ipc.Snapshot           // the newest complete one
	parts    [][]ipc.InstanceStatus // of the one being received
	arrived  chan struct{}          // closed and replaced when a snapshot is complete
	partAt   time.Time              // when the last part arrived
	released sync.Map               // by instance name, the time.Time when it stopped being MASTER
}

// NewCache returns an empty Cache.
func NewCache() *Cache { return &Cache{arrived: make(chan struct{})} }

// NextSeq returns the sequence number for a new snapshot request.
func (c *Cache) NextSeq() uint64 { return c.lastSeq.Add(1) }

// NoteTransition records when an instance stops being MASTER.
func (c *Cache) NoteTransition(s *ipc.State) {
	if s.Kind != ipc.Instance || s.From != ipc.Master || s.To == ipc.Master {
		return
	}
	if s.Deleted {
		c.released.Delete(s.Name)
	} else {
		c.released.Store(s.Name, s.At)
	}
}

// ReleasedAt returns when an instance last stopped being MASTER here, or zero if it never did.
func (c *Cache) ReleasedAt(instance string) time.Time {
	at, _ := c.released.Load(instance)
	t, _ := at.(time.Time)
	return t
}

// Instances returns a copy of the instances of snap with their release times filled in.
func (c *Cache) Instances(snap *ipc.Snapshot) []ipc.InstanceStatus {
	out := slices.Clone(snap.Instances)
	for i := range xslices.Refs(out) {
		i.Left = c.ReleasedAt(i.Name)
	}
	return out
}

// Add takes one part of a snapshot and reports whether the snapshot is now complete.
func (c *Cache) Add(p *ipc.Snapshot) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partAt = time.Now()
	if p.Part == 0 {
		c.parts = nil
	}
	if p.Part != len(c.parts) {
		c.parts = nil // an earlier part was dropped
		return false
	}
	c.parts = append(c.parts, p.Instances)
	if p.More {
		return false
	}
	c.snapshot = *p // the last part has every field, but only its own instances
	if p.Part > 0 {
		c.snapshot.Instances = slices.Concat(c.parts...)
	}
	c.parts = nil
	close(c.arrived)
	c.arrived = make(chan struct{})
	return true
}

// Last returns the newest complete snapshot, which must not be modified, and a channel that is
// closed when the next one arrives.
func (c *Cache) Last() (ipc.Snapshot, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.snapshot, c.arrived
}

func (c *Cache) sinceLastPart() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.partAt)
}

// ReplyTimeout is how long the API normally waits for the vrrp process.
const ReplyTimeout = 100 * time.Millisecond

// Refresh calls request to ask for a new snapshot and waits for it. It returns the previous one,
// and false, if request fails or the vrrp process is silent for the whole timeout.
func (c *Cache) Refresh(ctx context.Context, timeout time.Duration, request func() bool) (snap ipc.Snapshot, fresh bool) {
	previous, arrived := c.Last()
	if !request() {
		return previous, false
	}
	for {
		began := time.Now()
		select {
		case <-arrived:
			snap, _ = c.Last()
			return snap, true
		case <-time.After(timeout):
			// On a busy machine, the parts of a large snapshot trickle in, or this process stalls.
			receiving := c.sinceLastPart() < timeout
			stalled := time.Since(began) >= 2*timeout
			if !receiving && !stalled {
				return previous, false
			}
		case <-ctx.Done():
			return previous, false
		}
	}
}

// Latest is Last without the channel.
func (c *Cache) Latest() ipc.Snapshot {
	snap, _ := c.Last()
	return snap
}
