package peerstatus

import (
	"sync"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/mesh"
)

// pingBurst is a set of gossip pings to one member, enough to tell packet loss from silence.
type pingBurst struct {
	replies atomic.Int32  // so far
	decided chan struct{} // closed at the first reply, or when all pings have timed out
}

// ping starts a burst in the background.
func (c *Collector) ping(n *mesh.Node) *pingBurst {
	b := &pingBurst{decided: make(chan struct{})}
	decide := sync.OnceFunc(func() { close(b.decided) })
	var pings sync.WaitGroup
	for range lanmon.LossSample {
		pings.Go(func() {
			if c.Gossip.Ping(n) == nil {
				b.replies.Add(1)
				decide()
			}
		})
	}
	go func() {
		pings.Wait()
		decide()
	}()
	return b
}

// hasTimedOut reports whether all pings have already failed.
func (b *pingBurst) hasTimedOut() bool {
	select {
	case <-b.decided:
		return b.replies.Load() == 0
	default:
		return false
	}
}

// result waits until it is known whether the member replies.
func (b *pingBurst) result() status.Sign {
	<-b.decided
	if b.replies.Load() == 0 {
		return status.Silent
	}
	return status.Answers
}
