package vrrpd

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The driver is polled every second with the method that worked, and only changes are reported.
func TestLinkbeatReportsOnlyChanges(t *testing.T) {
	up, absent := true, false
	var asked []netif.CarrierMethod
	b := newLinkbeat(func(_ string, m netif.CarrierMethod) (bool, netif.CarrierMethod, error) {
		asked = append(asked, m)
		if absent {
			return false, m, unix.ENODEV
		}
		return up, netif.CarrierEthtool, nil
	})
	if b.configure(nil); b.next != 0 {
		t.Error("a poll is scheduled without interfaces")
	}
	b.configure(map[string]string{"eth1": ""})
	at := vrrp.Instant(1)
	poll := func(want ...string) {
		t.Helper()
		if got := b.poll(at); !slices.Equal(got, want) {
			t.Errorf("changed are %q, want %q", got, want)
		}
		if b.next != at.Add(beatInterval) {
			t.Errorf("the next poll is at %d", b.next)
		}
		at = b.next
	}
	poll()
	up = false
	poll("eth1")
	poll()
	if !b.silent["eth1"] {
		t.Error("the loss is forgotten")
	}
	absent = true // the kernel reports that itself
	poll("eth1")
	absent, up = false, true
	poll()
	if want := []netif.CarrierMethod{"", "ETHTOOL", "ETHTOOL", "ETHTOOL", "ETHTOOL"}; !slices.Equal(asked, want) {
		t.Errorf("polled with %q, want %q", asked, want)
	}
}

// A change of link state only counts once it has lasted for its delay, and is dropped if the link
// reverts before that. The first time that a link comes up counts at once.
func TestDebounceIgnoresShortChanges(t *testing.T) {
	p := &process{
		log: slog.New(slog.DiscardHandler), debounce: newDebounce(slog.New(slog.DiscardHandler)), virtuals: newVirtuals(nil),
		cfg: settings.VRRP{Delays: []settings.LinkDelay{{Dev: "eth0", Down: time.Hour, Up: time.Minute}}},
	}
	link := netif.Link{Index: 7, Name: "eth0"}
	report := func(up bool) {
		l := link
		l.Up, l.AdminUp = up, true
		p.debounce.hold(&link, &l, p.delayOf(l.Name, l.Up))
		link = l
	}
	is := func(what string, up, waits bool) {
		t.Helper()
		if _, w := p.debounce.pending[7]; link.Up != up || w != waits {
			t.Errorf("%s: up %t, a change waits %t", what, link.Up, w)
		}
	}
	report(true)
	is("the first time up", true, false)
	report(false)
	is("a loss", true, true)
	report(true)
	is("back in time", true, false)
	before := speaker.Now()
	report(false)
	first := p.debounce.deadline()
	if first < before.Add(time.Hour) {
		t.Errorf("the loss counts after %s", first.Sub(before))
	}
	report(false) // reported again
	if p.debounce.deadline() != first {
		t.Error("the delay was restarted")
	}
	link.Up = false
	delete(p.debounce.pending, 7) // the delay has passed
	report(true)
	is("the return", false, true)
	if at := p.debounce.deadline(); at < before.Add(time.Minute) || at >= first {
		t.Errorf("the return counts after %s", at.Sub(before))
	}
	p.debounce.forget(7)
	if p.debounce.deadline() != 0 {
		t.Error("a removed interface still has a deadline")
	}
}
