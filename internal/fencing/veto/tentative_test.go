package veto

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Two nodes boot together. The other's first advert arrives between the permit and the takeover.
func TestCancelledTakeoverRestoresThePriority(t *testing.T) {
	m := New(Config{Self: NodeID{1}, Interval: time.Second, NoPreempt: true})
	now := vrrp.Instant(time.Hour)
	m.Step(now, &Self{State: vrrp.Backup, Priority: 100, Source: netip.MustParseAddr("10.0.0.1")})
	now = now.Add(4 * time.Second)
	isTentative := func(a Action) bool {
		permit, ok := a.(*Permit)
		return ok && permit.Tentative
	}
	if !slices.ContainsFunc(m.Step(now, &WantHold{}), isTentative) {
		t.Fatal("the takeover is not tentative")
	}
	isSettled := func(a Action) bool {
		_, ok := a.(*Settled)
		return ok
	}
	if !slices.ContainsFunc(m.Step(now, &Advert{Wire: vrrp.LAN, Source: netip.MustParseAddr("10.0.0.2"), Priority: 1}), isSettled) {
		t.Error("the backup keeps the lowest priority")
	}
}
