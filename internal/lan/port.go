package lan

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const (
	// yieldTime is how long after a slot has opened the background scan leaves it to urgent probes,
	// and urgentTime how long if one is expected.
	yieldTime, urgentTime = 10 * time.Millisecond, Gap * 3 / 4
)

// port is the control process's share of one physical port.
type port struct {
	next   time.Time // the next slot
	wanted time.Time // until then it is kept for an urgent probe
}

// takeSlot takes the next slot of a link's port if it has come. Otherwise it returns how long to
// wait before trying again.
func (c *Client) takeSlot(l *ipc.LinkStatus, urgent bool) (wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, now := c.ports[PortOf(l)], time.Now()
	if p == nil {
		p = &port{}
		c.ports[PortOf(l)] = p
	}
	wait = p.next.Sub(now)
	switch {
	case wait > 0 && urgent:
		p.wanted = p.next.Add(urgentTime)
		return wait
	case wait > 0:
		return wait + yieldTime
	case !urgent && now.Before(p.wanted):
		return p.wanted.Sub(now)
	}
	p.next, p.wanted = now.Add(max(Gap, time.Duration(l.GapMS)*time.Millisecond)), time.Time{}
	if urgent { // its sender, such as a push, will probably be back for the next slot
		p.wanted = p.next.Add(urgentTime)
	}
	return 0
}

func (c *Client) waitForSlot(ctx context.Context, l *ipc.LinkStatus, urgent bool) error {
	for ctx.Err() == nil {
		wait := c.takeSlot(l, urgent)
		if wait == 0 {
			return nil
		}
		clock.Wait(ctx, wait)
	}
	return ctx.Err()
}

// AwaitSlot returns when an urgent probe on dev could leave, so that its target can be chosen by the
// latest state.
func (c *Client) AwaitSlot(ctx context.Context, dev string) {
	snap := c.snapshot()
	link := Link(&snap, dev)
	var next time.Time
	c.mu.Lock()
	if p := c.ports[PortOf(&link)]; p != nil {
		next, p.wanted = p.next, p.next.Add(urgentTime)
	}
	c.mu.Unlock()
	if wait := time.Until(next); wait > 0 {
		clock.Wait(ctx, wait)
	}
}
