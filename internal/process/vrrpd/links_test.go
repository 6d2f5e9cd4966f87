package vrrpd

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A virtual address that is also the host's own stays configured, and must be silent while another
// node holds it. With IPv6, adverts come from the link-local address instead.
func TestHostsOwnAddressIsSilentWhereItIsNotHeld(t *testing.T) {
	for _, c := range []struct {
		family   uint8
		own, vip string
		source   string
	}{
		{4, "10.9.0.1/24", "10.9.0.1/24", "10.9.0.1"},
		{6, "fd09::1/64", "fd09::1/64", "fe80::1"},
	} {
		for name, x := range map[string]struct {
			priority uint8
			policy   string
		}{"owner": {vrrp.Owner, ""}, "quorum": {100, config.PolicyQuorum}} {
			p := &process{planner: plan.New(), virtuals: newVirtuals(nil)}
			p.links = p.planner.Links
			p.planner.Read([]netif.Link{
				{Index: 2, Name: "eth0", Up: true, AdminUp: true, Addrs: []netip.Prefix{netip.MustParsePrefix("fe80::1/64"), netip.MustParsePrefix(c.own)}},
				{Index: 3, Name: "eth1", Up: true, AdminUp: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.8.0.1/24")}},
			})
			vip := netif.VIP(netip.MustParsePrefix(c.vip), "eth0")
			p.vips = map[netip.Addr]bool{vip.Prefix.Addr(): true}
			i := &instance{}
			i.configure(vrrp.InstanceConfig{Priority: x.priority, Key: vrrp.Key{Family: c.family, Interface: "eth0"}},
				&settings.Instance{Base: "eth0", VIPs: []netif.Address{vip}, Policy: x.policy})
			if change := p.planner.Configure(i.owner()); !change.Empty() {
				t.Fatalf("IPv%d, %s: the host loses its address: %v", c.family, name, change)
			}
			if p.updateStaying(i); !i.stays {
				t.Errorf("IPv%d, %s: the address answers beside that of another holder", c.family, name)
			}
		}
	}
}

// A link-up notification may be lost, and a reload that creates a virtual interface reads all links
// again in the middle of a delay.
func TestPendingChangeSurvivesALinkDump(t *testing.T) {
	p := &process{log: slog.New(slog.DiscardHandler), planner: plan.New(), virtuals: newVirtuals(nil), debounce: newDebounce(slog.New(slog.DiscardHandler))}
	p.links = p.planner.Links
	p.cfg.Delays = []settings.LinkDelay{{Dev: "eth0", Down: time.Minute}}
	link := func(up bool) netif.Link { return netif.Link{Index: 2, Name: "eth0", Up: up, AdminUp: true} }
	p.applyLinks([]netif.Link{link(true)})
	p.linkChanged(link(false))
	p.applyLinks([]netif.Link{link(false)})
	if !p.links[2].Up || len(p.debounce.pending) != 1 {
		t.Error("the interface is down before its delay is over")
	}
	p.applyLinks([]netif.Link{link(true)})
	if len(p.debounce.pending) != 0 {
		t.Error("the interface will count as down although it is up")
	}
}

// Deleting the primary address first deletes the virtual one, whose notification causes a dump.
func TestDumpThatIsAheadOfTheNotificationsReportsALostSource(t *testing.T) {
	own, vip := netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("10.0.0.100/24")
	for want, left := range map[bool][]netip.Prefix{false: {own}, true: nil} {
		p := &process{planner: plan.New(), vips: map[netip.Addr]bool{vip.Addr(): true}}
		p.links = p.planner.Links
		p.planner.Read([]netif.Link{{Index: 2, Name: "eth0", Addrs: []netip.Prefix{own, vip}}})
		p.applyAddresses([]netif.Link{{Index: 2, Name: "eth0", Addrs: left}})
		if p.sourcesMoved != want {
			t.Errorf("with %v left, the sources have changed: %v", left, p.sourcesMoved)
		}
	}
}
