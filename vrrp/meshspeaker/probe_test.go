package meshspeaker

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The address is probed from 0.0.0.0. A neighbour is probed only if the address is silent, and the
// canary only if it replies, both from this node's own address.
func TestProbeTargetsAddressNeighbourAndCanary(t *testing.T) {
	gateway, canary := netip.MustParseAddr("10.0.0.254"), netip.MustParseAddr("10.0.0.0")
	a, b := freePorts(t)
	k := &recorder{}
	s := wired(t, k, 2, 1, 100, other, a, b)
	s.links["lo"] = speaker.Link{Name: "lo", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}}
	in := s.lookup(0)
	p := s.startCheck(speaker.Now(), in, forVeto, 7, time.Second, true)
	s.checkDue(p.next, in, p)
	s.HandleNeighbourPacket(NeighbourPacket{Dev: "lo", Address: netip.MustParseAddr("10.0.0.9")})
	if s.resultForVeto(speaker.Now(), in, p).Neighbour {
		t.Error("an overheard frame counts as a reply")
	}
	s.HandleNeighbourPacket(NeighbourPacket{Dev: "lo", Address: gateway, MAC: [6]byte{8}, ToMe: true})
	if r := s.resultForVeto(speaker.Now(), in, p); !r.Neighbour || r.VIP || r.Usable {
		t.Errorf("one probe of the address, and a reply of the gateway: %+v", r)
	}
	s.HandleNeighbourPacket(NeighbourPacket{Dev: "lo", Address: vip, MAC: holderMAC})
	s.HandleNeighbourPacket(NeighbourPacket{Dev: "lo", Address: canary, MAC: [6]byte{9}, ToMe: true})
	if r := s.resultForVeto(speaker.Now(), in, p); !r.VIP || r.Nobody {
		t.Errorf("an announcement of the address, and a proxy that does not reply for it: %+v", r)
	}
	s.HandleNeighbourPacket(NeighbourPacket{Dev: "lo", Address: canary, MAC: holderMAC, ToMe: true})
	if r := s.resultForVeto(speaker.Now(), in, p); !r.Nobody {
		t.Errorf("one host replies for everything: %+v", r)
	}
	if !slices.Equal(k.probes, []netip.Addr{vip, gateway, canary}) || !slices.Equal(k.sources, []netip.Addr{{}, other, other}) {
		t.Errorf("probed %v from %v", k.probes, k.sources)
	}
}
