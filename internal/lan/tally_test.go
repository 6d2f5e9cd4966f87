package lan

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/netif"
)

var (
	vip     = netip.MustParseAddr("10.0.0.100")
	holder  = netip.MustParseAddr("10.0.0.1")
	nobody  = netip.Addr{}
	mac     = func(n byte) netif.MAC { return netif.MAC{2, 5: n} }
	virtual = netif.MAC{0, 0, 0x5e, 0, 1, 51}
)

type reply struct {
	address netip.Addr
	mac     netif.MAC
}

func answered(list ...reply) Tally {
	t := Tally{}
	for _, a := range list {
		if t[a.address] == nil {
			t[a.address] = map[netif.MAC]int{}
		}
		t[a.address][a.mac]++
	}
	return t
}

func TestDuplicatesAreRepliesBesideTheHolder(t *testing.T) {
	own := func(m netif.MAC) bool { return m == mac(9) }
	for name, c := range map[string]struct {
		holder netip.Addr // invalid: this node holds, or no node does
		said   Tally
		want   []Duplicate
	}{
		"the holder alone":                        {holder, answered(reply{vip, mac(1)}, reply{holder, mac(1)}), nil},
		"the holder with use_vmac":                {holder, answered(reply{vip, virtual}, reply{holder, mac(1)}), nil},
		"the holder with two cards on the LAN":    {holder, answered(reply{vip, mac(1)}, reply{vip, mac(2)}, reply{holder, mac(1)}, reply{holder, mac(2)}), nil},
		"another host too":                        {holder, answered(reply{vip, mac(1)}, reply{vip, mac(4)}, reply{holder, mac(1)}), []Duplicate{{MAC: mac(4)}}},
		"only another host":                       {holder, answered(reply{vip, mac(4)}, reply{holder, mac(1)}), []Duplicate{{MAC: mac(4)}}},
		"a host with the holder's MAC address":    {holder, answered(reply{vip, mac(1)}, reply{vip, mac(1)}, reply{holder, mac(1)}), []Duplicate{{mac(1), true}}},
		"a LAN that doubles everything":           {holder, answered(reply{vip, mac(1)}, reply{vip, mac(1)}, reply{holder, mac(1)}, reply{holder, mac(1)}), nil},
		"a holder whose own address is silent":    {holder, answered(reply{vip, mac(1)}), nil},
		"any, where this node holds":              {nobody, answered(reply{vip, mac(3)}), []Duplicate{{MAC: mac(3)}}},
		"a second card of this node, which holds": {nobody, answered(reply{vip, mac(9)}), nil},
		"nobody": {nobody, Tally{}, nil},
	} {
		if got := c.said.Duplicates(vip, &Expected{Own: own, Holder: c.holder, Virtual: virtual}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A MAC address that replies for several unused addresses is a proxy.
func TestProxiesReplyForUnusedAddresses(t *testing.T) {
	for _, network := range []string{"10.0.0.100/24", "10.0.0.100/29", "10.0.0.100/16", "2001:db8::100/64", "fe80::1/64"} {
		near := netip.MustParsePrefix(network)
		seen := map[netip.Addr]bool{}
		for round := range uint64(20) {
			list := UnusedNear(near, round, []netip.Addr{vip, holder})
			if len(list) < 4 {
				t.Errorf("%s: only %v", near, list)
			}
			for _, a := range list {
				seen[a] = true
				if !near.Contains(a) || a == vip || a == holder || a == near.Addr() || a == near.Masked().Addr() || a.Is4() && a == last(near) {
					t.Errorf("%s: %s is not an unused address", near, a)
				}
			}
		}
		if near.Bits() < 29 && len(seen) < 20 {
			t.Errorf("%s: always the same %d", near, len(seen))
		}
	}
	a, b := netip.MustParseAddr("10.0.0.101"), netip.MustParseAddr("10.0.0.102")
	said := answered(reply{a, mac(7)}, reply{b, mac(7)}, reply{b, mac(4)})
	if got := said.Proxies([]netip.Addr{a, b}); !slices.Equal(got, []netif.MAC{mac(7)}) {
		t.Errorf("proxies: %v", got)
	}
}
