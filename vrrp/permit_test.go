package vrrp_test

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A holder that stalled until its lease expired reads its sockets before it checks its timers.
func TestHolderWithAnExpiredLeaseDoesNotReplyAsMaster(t *testing.T) {
	r := crowd(t, 1)
	now := epoch.Add(4 * time.Second)
	r.Step(now, &vrrp.Tick{})
	r.Step(now, &vrrp.Permit{Until: now.Add(time.Second)})
	now = now.Add(2 * time.Second)
	var released bool
	for _, a := range r.Step(now, &vrrp.Advert{Source: topAddress, Priority: 50, Interval: time.Second}) {
		switch a := a.(type) {
		case *vrrp.SendAdvert:
			if a.Priority != 0 {
				t.Errorf("it sends priority %d", a.Priority)
			}
		case *vrrp.Release:
			released = true
		default:
		}
	}
	if v, _ := r.Instance(0); v.State != vrrp.Backup || !released {
		t.Errorf("it is %s, released: %t", v.State, released)
	}
}

// Another router may have held the addresses while this one was silent, and have gone since.
// Neighbours would still send to it.
func TestHolderThatWasSilentAnnouncesItsAddresses(t *testing.T) {
	s := active(t, func(c *vrrp.InstanceConfig) { c.Announce = vrrp.AnnounceConfig{Repeat: 5, Delay: 5 * time.Second} }).run(10 * time.Second)
	s.did(func() { s.n.step(&vrrp.Resumed{}) }, "VI sends priority 100", "VI announce x5")
	s.did(func() { s.run(5 * time.Second) }, "VI announce x5")
}
