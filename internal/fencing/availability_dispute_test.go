package fencing

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/twoholders"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The kernel would hold the notices back until its own next request, up to a second later.
func TestDisputeProbesTheRivalOnce(t *testing.T) {
	holder, _, atHolder, _ := takenOver(t)
	in := holder.instances.lookup(0)
	p := holder.link.Routers()[0]
	now := speaker.Now()
	// The link has no IPv6 socket, so nothing is sent to this address.
	rival := netip.MustParseAddr("2001:db8::2")
	p.Addrs = []netip.AddrPort{netip.AddrPortFrom(rival, 7947)}
	link := holder.links["lo"]
	link.Prefixes = append(link.Prefixes, netip.MustParsePrefix("2001:db8::1/64"))
	holder.links["lo"] = link
	in.successor = twoholders.Successor{}
	in.successor.Followed(twoholders.Advert{Node: p.Node, Source: other, Priority: 200, Sent: now})
	in.successor.TookOver(now, false)
	in.successor.Probed(now, pair.Gone)
	if holder.Availability.admitRival(now, in, speaker.Advert{Wire: vrrp.LAN, Source: other, Priority: 200}) {
		t.Fatal("the rival's advert is not ignored")
	}
	holder.Availability.disputeDue(now, in)
	holder.Availability.disputeDue(now.Add(50*time.Millisecond), in)
	if !slices.Equal(atHolder.probes, []netip.Addr{rival}) {
		t.Errorf("got probes of %v, want one of the rival", atHolder.probes)
	}
}

// A rebooted holder answers the notice as a backup, and preempts a moment later.
func TestDisputeEndsBeforeAPreemption(t *testing.T) {
	holder, _, _, _ := takenOver(t)
	in := holder.instances.lookup(0)
	p := holder.link.Routers()[0]
	now := speaker.Now()
	in.successor = twoholders.Successor{}
	in.successor.Followed(twoholders.Advert{Node: p.Node, Source: other, Priority: 200, Sent: now})
	in.successor.TookOver(now, false)
	in.successor.Probed(now, pair.Gone)
	in.successor.Notice(now, p.Node, now, true)
	p.LastSent = now
	holder.Availability.rivalReleased(now, in, p)
	advert := speaker.Advert{Wire: vrrp.Mesh, Node: p.Node, Source: other, Priority: 200}
	p.LastSent = now.Add(-time.Millisecond)
	if holder.Availability.admitRival(now, in, advert) {
		t.Error("an advert from before the release is obeyed")
	}
	p.LastSent = now.Add(time.Millisecond)
	if !holder.Availability.admitRival(now, in, advert) {
		t.Error("an advert from after the release is ignored")
	}
}
