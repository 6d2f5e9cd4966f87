package vrrpd

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestCoincidingAnnouncementsAreMergedAndDeferred(t *testing.T) {
	var b bursts
	cfg, now := &vrrp.AnnounceConfig{Repeat: 5, LowerPrioRepeat: 5}, vrrp.Instant(time.Hour)
	var sent []int
	for range 4 {
		sent = append(sent, b.admit(now, 0, cfg, 5))
	}
	if !slices.Equal(sent, []int{5, 1, 0, 0}) || b.admit(now, 1, cfg, 5) != 5 {
		t.Errorf("four sets at once send %v", sent)
	}
	if early := b.due(now.Add(time.Second / 2)); len(early) > 0 || b.next != now.Add(burstWindow) {
		t.Errorf("after half a second: %v, next at %v", early, b.next)
	}
	if got := b.due(b.next); !slices.Equal(got, []vrrp.Announce{{Instance: 0, Repeat: 5}}) || b.next != 0 {
		t.Errorf("after a second: %v", got)
	}
	b.forget([]vrrp.InstanceID{0})
	if got := b.admit(now, 0, &vrrp.AnnounceConfig{Repeat: 20}, 20); got != 20 {
		t.Errorf("a takeover sends %d of 20 configured announcements", got)
	}
}
