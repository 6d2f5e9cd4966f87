package speaker

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// Unicast instances share a VRID. An advert goes to the instance whose peer sent it. If several
// have that peer, the destination address decides.
func TestUnicastAdvertIsForTheInstanceOfItsPeer(t *testing.T) {
	at := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }
	n := 0
	s := start(t, &recorder{}, 100, 3, func(c *vrrp.InstanceConfig, i *Settings) {
		c.Key.VRID, c.Key.Unicast, c.Key.Source, c.Source = 1, true, at(n), at(n)
		i.Group, i.Peers = netip.Addr{}, []Peer{{Addr: at(100 + n)}}
		if n == 2 {
			c.Key.Source, c.Source = at(0), at(0)
			c.Key.Peer = at(102)
		}
		n++
	})
	k := hearing(s, socketKey{dev: "lo", family: 4})
	for _, c := range []struct{ from, to, want int }{{100, 0, 0}, {101, 1, 1}, {102, 0, 2}, {9, 1, 1}, {100, 1, 0}} {
		rx := packet.Received{Source: at(c.from), Destination: at(c.to)}
		if in := k.find(1, &rx); in == nil || int(in.ID) != c.want {
			t.Errorf("from %s to %s: %+v", rx.Source, rx.Destination, in)
		}
	}
	if in := k.find(2, &packet.Received{}); in != nil {
		t.Errorf("another VRID is for %s", in.Config.Name)
	}
}

func unknownFrom(t *testing.T, vrid uint8, source netip.Addr) *rxPacket {
	t.Helper()
	e, err := packet.NewEncoder(packet.Spec{Family: 4, Version: 3, VRID: vrid, Interval: 1e9, Addresses: []netip.Addr{vip}, Source: source, Destination: group})
	if err != nil {
		t.Fatal(err)
	}
	return &rxPacket{bytes: slices.Clone(e.Encode(7))}
}

func TestUnknownRoutersAreReportedOnceAndBounded(t *testing.T) {
	k := &recorder{}
	s := start(t, k, 100, 1, nil)
	s.rxSocket, s.rxNow = hearing(s, socketKey{dev: "lo", family: 4}), Now()
	reports := func() int {
		n := 0
		for _, line := range k.log {
			if strings.HasPrefix(line, "unknown") {
				n++
			}
		}
		return n
	}
	for range 3 {
		s.receivedPacket(unknownFrom(t, 77, other))
	}
	if got := s.unknownRouters; reports() != 1 || len(got) != 1 || got[0].VRID != 77 || got[0].Source != other || got[0].Priority != 7 {
		t.Fatalf("reported %d times: %+v", reports(), got)
	}
	s.receivedPacket(&rxPacket{bytes: heardAdvert(t, 150)}) // one of ours
	if reports() != 1 {
		t.Errorf("our own VRID is reported as unknown: %v", k.log)
	}
	for n := range 1000 {
		s.receivedPacket(unknownFrom(t, 78, netip.AddrFrom4([4]byte{10, 1, byte(n >> 8), byte(n)})))
	}
	if reports() != maxUnknownRouters || len(s.unknownRouters) != maxUnknownRouters {
		t.Errorf("a flood: reported %d times, %d kept", reports(), len(s.unknownRouters))
	}
	// After a long silence, the first router is reported again.
	s.rxNow = s.rxNow.Add(unknownRouterAge + 1)
	s.receivedPacket(unknownFrom(t, 77, other))
	if want := fmt.Sprintf("unknown 77 of %s", other); reports() != maxUnknownRouters+1 || k.log[len(k.log)-1] != want {
		t.Errorf("reported %d times, last %q", reports(), k.log[len(k.log)-1])
	}
}
