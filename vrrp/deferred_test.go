package vrrp_test

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func deferring(t *testing.T) *single {
	t.Helper()
	s := newSingle(t, nil)
	s.n.step(&vrrp.PreemptionDeferred{Limit: 30 * time.Second})
	return s
}

// follow makes the router hear an advert every second.
func (s *single) follow(priority uint8, seconds int) {
	for range seconds {
		s.hear(priority, topAddress).run(time.Second)
	}
}

func TestDeferredPreemptionEndsAtItsLimit(t *testing.T) {
	s := deferring(t)
	s.follow(200, 60) // the limit counts from the first lower priority
	s.follow(50, 30)
	s.state(vrrp.Backup)
	s.follow(50, 4)
	s.state(vrrp.Active)
}

func TestDeferredPreemptionEndsWhenTheRouterIsReady(t *testing.T) {
	s := deferring(t)
	s.follow(50, 10)
	s.state(vrrp.Backup)
	s.n.step(&vrrp.PreemptionDeferred{})
	s.follow(50, 4)
	s.state(vrrp.Active)
}

func TestDeferredPreemptionDelaysNoTakeover(t *testing.T) {
	s := deferring(t)
	s.run(time.Second).hear(50, topAddress).downAt(down100)
}

func TestBarredRouterPreemptsOnlyWhileExempt(t *testing.T) {
	s := newSingle(t, nil)
	s.n.step(&vrrp.PreemptionBarred{On: true})
	s.follow(50, 10)
	s.state(vrrp.Backup)
	s.n.step(&vrrp.PreemptionExempt{On: true})
	s.follow(200, 10)
	s.state(vrrp.Backup)
	s.n.step(&vrrp.PreemptionExempt{})
	s.follow(50, 10)
	s.state(vrrp.Backup)
	s.n.step(&vrrp.PreemptionExempt{On: true})
	s.follow(50, 4)
	s.state(vrrp.Active)
}
