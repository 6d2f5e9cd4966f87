package meshspeaker

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The kernel would hold the notices back until its own next request, up to a second later.
func TestDisputeProbesTheRivalOnce(t *testing.T) {
	holder, _, atHolder, _ := takenOver(t)
	in := holder.lookup(0)
	p := holder.peerLink.peers[0]
	now := speaker.Now()
	p.Addrs = []netip.AddrPort{netip.AddrPortFrom(other, 7947)}
	in.successor = dispute.Successor{}
	in.successor.Followed(dispute.Advert{Node: p.Node, Source: other, Priority: 200, Sent: now})
	in.successor.TookOver(now, false)
	in.successor.Probed(now, pair.Gone)
	holder.closePaths(holder.peerLink.paths, func(*udpPath) bool { return false }) // nothing is sent to that address
	holder.peerLink.paths = nil
	if holder.admitRival(now, in, speaker.Advert{Wire: vrrp.LAN, Source: other, Priority: 200}) {
		t.Fatal("the rival's advert is not ignored")
	}
	holder.disputeDue(now, in)
	holder.disputeDue(now.Add(50*time.Millisecond), in)
	if !slices.Equal(atHolder.probes, []netip.Addr{other}) {
		t.Errorf("got probes of %v, want one of the rival", atHolder.probes)
	}
}

// A rebooted holder answers the notice as a backup, and preempts a moment later.
func TestDisputeEndsBeforeAPreemption(t *testing.T) {
	holder, _, _, _ := takenOver(t)
	in := holder.lookup(0)
	p := holder.peerLink.peers[0]
	now := speaker.Now()
	in.successor = dispute.Successor{}
	in.successor.Followed(dispute.Advert{Node: p.Node, Source: other, Priority: 200, Sent: now})
	in.successor.TookOver(now, false)
	in.successor.Probed(now, pair.Gone)
	in.successor.Notice(now, p.Node, now, true)
	p.lastSent = now
	holder.rivalReleased(now, in, p)
	advert := speaker.Advert{Wire: vrrp.Mesh, Node: p.Node, Source: other, Priority: 200}
	p.lastSent = now.Add(-time.Millisecond)
	if holder.admitRival(now, in, advert) {
		t.Error("an advert from before the release is obeyed")
	}
	p.lastSent = now.Add(time.Millisecond)
	if !holder.admitRival(now, in, advert) {
		t.Error("an advert from after the release is ignored")
	}
}
