package control

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// sendVRRP sends a message to the vrrp process without blocking, and reports whether it was sent.
func (p *process) sendVRRP(m *ipc.Message) bool {
	err := p.vrrp.Send(m, nil)
	if err != nil {
		p.log.Warn("cannot reach the vrrp process", "err", err)
	}
	return err == nil
}

func (p *process) sendGuardian(m *ipc.Message) {
	if err := p.guardian.Send(m, nil); err != nil {
		p.log.Error("cannot send a message to the guardian", "err", err)
	}
}

// requestSnapshot asks the vrrp process for a snapshot and returns its sequence number. The leases
// of the instances in prolong are extended.
func (p *process) requestSnapshot(prolong ...string) uint64 {
	seq := p.snapshots.NextSeq()
	p.sendVRRP(&ipc.Message{SnapshotRequest: &ipc.SnapshotRequest{Seq: seq, Prolong: prolong}})
	return seq
}

// requestSnapshotSoon asks for a snapshot at once, unless there are many instances and it has just
// done so. Only the loop may call it.
func (p *process) requestSnapshotSoon() {
	switch wait, ok := p.snapshotPacer.Schedule(time.Now(), len(p.snapshots.Latest().Instances)); {
	case !ok:
	case wait == 0:
		p.requestSnapshot()
	default:
		time.AfterFunc(wait, func() { p.jobs <- func() { p.requestSnapshot() } })
	}
}

// recentSnapshot returns a new snapshot or, if the vrrp process is silent for the timeout, the last
// one.
func (p *process) recentSnapshot(ctx context.Context, timeout time.Duration) (snap ipc.Snapshot, fresh bool) {
	return p.snapshots.Refresh(ctx, timeout, func() bool {
		select {
		case p.jobs <- func() { p.requestSnapshot() }:
			return true
		case <-ctx.Done():
			return false
		}
	})
}

// freshSnapshot returns a snapshot that was requested after the call. The leases of the instances
// in prolong are extended, which later snapshots show.
func (p *process) freshSnapshot(ctx context.Context, prolong ...string) (ipc.Snapshot, error) {
	seq, err := await(ctx, p, func(asked chan<- uint64) { asked <- p.requestSnapshot(prolong...) })
	if err != nil {
		return ipc.Snapshot{}, err
	}
	for {
		snap, arrived := p.snapshots.Last()
		if snap.Seq >= seq {
			return snap, nil
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return ipc.Snapshot{}, fmt.Errorf("the vrrp process of %s does not reply: %w", p.node(), ctx.Err())
		}
	}
}

// await runs do on the loop and waits for its result, which do may deliver later.
func await[T any](ctx context.Context, p *process, do func(result chan<- T)) (out T, err error) {
	result := make(chan T, 1)
	select {
	case p.jobs <- func() { do(result) }:
	case <-ctx.Done():
		return out, ctx.Err()
	}
	select {
	case out = <-result:
		return out, nil
	case <-ctx.Done(): // also when the process ends
		return out, ctx.Err()
	}
}

// pendingRequests are requests to another process that await a reply. They belong to the loop.
type pendingRequests[T any] struct {
	lastID uint64
	byID   map[uint64]chan<- T
}

// add registers a request and returns its ID.
func (w *pendingRequests[T]) add(reply chan<- T) uint64 {
	if w.byID == nil {
		w.byID = map[uint64]chan<- T{}
	}
	w.lastID++
	w.byID[w.lastID] = reply
	return w.lastID
}

// complete delivers x to the requests that match, and forgets them.
func (w *pendingRequests[T]) complete(x T, matches func(id uint64) bool) {
	for id, reply := range w.byID {
		if matches(id) {
			reply <- x
			delete(w.byID, id)
		}
	}
}

// replaceValue puts a value into a channel of capacity one, discarding an unread one. It never
// blocks if there is only one sender.
func replaceValue[T any](c chan T, x T) {
	select {
	case <-c:
	default:
	}
	c <- x
}
