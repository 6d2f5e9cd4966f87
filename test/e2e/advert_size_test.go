package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// Addresses that do not fit into an advert are still held. Both programs must omit the same ones,
// because keepalived rejects an advert with a different list.
func TestMoreAddressesThanAnAdvertCarries(t *testing.T) {
	t.Parallel()
	for _, kind := range []struct {
		name             string
		six              bool
		count, mtu, room int
	}{
		{"IPv4", false, 300, 1500, 255},
		{"IPv6", true, 120, 1500, 89},
		{"IPv6 in large frames", true, 120, 9000, 120},
	} {
		t.Run(kind.name, func(t *testing.T) {
			beside(t, func(t *testing.T, w *world, first, second starter) {
				last := v3{six: kind.six}.vip()
				conf := func(self, priority int) string {
					return crowded(t, v3{self: self, priority: priority, interval: "0.1", six: kind.six}, kind.count)
				}
				a, b := w.dual(1), w.dual(2)
				for _, h := range []*lab.Host{a, b} {
					w.setMTU(h, kind.mtu)
				}
				q := second(w, b, conf(2, 100))
				w.holds(last, "n2")
				p := first(w, a, conf(1, 150))
				w.holds(last, "n1")
				w.from(t, 0, "n1", 51, 150) // the tape may be behind
				w.stop(p)
				w.holds(last, "n2")
				var lists [2][]netip.Addr
				for _, x := range w.between(0, 0, "", 51) {
					lists[x.Host[1]-'1'] = x.VIPs
				}
				if len(lists[0]) != kind.room || !slices.Equal(lists[0], lists[1]) {
					t.Errorf("n1 advertises %d addresses and n2 %d, want the same %d", len(lists[0]), len(lists[1]), kind.room)
				}
				w.quiet(p, q)
			})
		})
	}
}

// crowded gives an instance count addresses, with its own one last.
func crowded(t *testing.T, c v3, count int) string {
	t.Helper()
	a, length := netip.MustParseAddr("10.9.0.101"), "/16"
	have := 1
	if c.six {
		a, length, have = netip.MustParseAddr("fd09::101"), "/64", 2
	}
	var more strings.Builder
	for ; have < count; have++ {
		fmt.Fprintf(&more, "        %s%s\n", a, length)
		a = a.Next()
	}
	return edit(t, c.String(), "    virtual_ipaddress {\n", "    virtual_ipaddress {\n"+more.String())
}

// setMTU changes both ends of a host's cable.
func (w *world) setMTU(h *lab.Host, mtu int) {
	w.t.Helper()
	port, err := h.Port("eth0")
	if err != nil {
		w.t.Fatal(err)
	}
	w.run(h, "ip", "link", "set", "eth0", "mtu", fmt.Sprint(mtu))
	w.run(w.Switch(), "ip", "link", "set", port, "mtu", fmt.Sprint(mtu))
}
