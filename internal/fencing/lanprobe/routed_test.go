package lanprobe

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

func TestSilenceOfAHolderBehindARouterIsNoEvidence(t *testing.T) {
	far, linkLocal := netip.MustParseAddr("10.0.1.1"), netip.MustParseAddr("fe80::1")
	meshOnly := netip.MustParseAddr("192.168.0.2")
	for name, c := range map[string]struct {
		source, bind, ownBind netip.Addr
		wires                 []vrrp.Wire // on which the member has advertised the instance
		udp, usable           bool
	}{
		"the same subnet":                {memberIP, memberIP, ownIP, []vrrp.Wire{vrrp.Mesh}, false, true},
		"another subnet":                 {far, far, ownIP, []vrrp.Wire{vrrp.Mesh}, false, false},
		"another subnet, over UDP":       {far, far, ownIP, nil, true, false},
		"another subnet of the same LAN": {far, far, ownIP, []vrrp.Wire{vrrp.Mesh, vrrp.LAN}, false, true},
		"a member of other LANs":         {far, far, ownIP, nil, false, true},
		"link-local, the same subnet":    {linkLocal, memberIP, ownIP, []vrrp.Wire{vrrp.Mesh}, true, true},
		"link-local, another subnet":     {linkLocal, far, ownIP, []vrrp.Wire{vrrp.Mesh}, true, false},
		"link-local, a separate mesh":    {linkLocal, meshOnly.Prev(), meshOnly, []vrrp.Wire{vrrp.Mesh}, true, true},
	} {
		r := newRig()
		r.links["eth0"] = Link{Up: true, Prefixes: []netip.Prefix{netip.PrefixFrom(ownIP, 24), netip.MustParsePrefix("fe80::2/64")}}
		r.hosts = hosts{gateway: otherMAC}
		r.in.UDP = c.udp
		r.SetBinds([]netip.Addr{c.ownBind})
		r.member.Sources, r.member.Binds = []netip.Addr{c.source}, []netip.Addr{c.bind}
		for _, wire := range c.wires {
			advert := senders.Advert{Wire: wire, Source: c.source, Priority: 150, At: r.now}
			if wire == vrrp.Mesh {
				advert.Node = r.member.Node
			}
			r.heard.Record(advert)
		}
		r.Probe(r.now, r.in, &veto.Probe{Round: 1, Within: time.Second})
		r.run(1100 * time.Millisecond)
		if got := last[*veto.ProbeResult](t, r); got.Usable != c.usable {
			t.Errorf("%s: got %+v, want Usable to be %t", name, got, c.usable)
		}
	}
}
