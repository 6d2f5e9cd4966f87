package meshspeaker

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// changing is a host whose kernel's neighbour table changes.
type changing struct {
	recorder
	known []netip.Addr
}

func (c *changing) Neighbours(string) []netip.Addr { return c.known }

// The kernel drops its neighbours when a port is dead. They must still be probed.
func TestPreviousNeighboursAreStillProbed(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.50"), netip.MustParseAddr("10.0.0.51")
	host := &changing{known: []netip.Addr{a}}
	mesh := start(t, host, 100, 1, nil)
	now := speaker.Now()
	for _, step := range []struct{ known, want []netip.Addr }{
		{[]netip.Addr{a}, []netip.Addr{a}},
		{nil, []netip.Addr{a}},
		{[]netip.Addr{b}, []netip.Addr{b, a}},
		{[]netip.Addr{a}, []netip.Addr{a, b}},
	} {
		host.known = step.known
		if got := mesh.neighbours(now, "lo"); !slices.Equal(got, step.want) {
			t.Errorf("the kernel knows %v: probed %v, want %v", step.known, got, step.want)
		}
		now = now.Add(time.Second)
	}
	for n := range 20 {
		host.known = []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 1, byte(n)})}
		if got := mesh.neighbours(now, "lo"); got[0] != host.known[0] || len(got) > knownHosts {
			t.Fatalf("probed %v", got)
		}
		now = now.Add(time.Second)
	}
}
