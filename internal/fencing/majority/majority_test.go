package majority

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
)

func TestAfter(t *testing.T) {
	ofA, router := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.254")
	aDies := Failure{Node: "a", Has: func(x netip.Addr) bool { return x == ofA }}
	network := Failure{OfNetwork: true}
	via := func(peer string, hops ...netip.Addr) Paths {
		return Paths{Gateways: map[string][]netip.Addr{peer: hops}}
	}
	single := func(onLAN ...string) Paths { return Paths{OnlyPath: "eth0", OnLAN: onLAN} }
	for name, c := range map[string]struct {
		failure     Failure
		b, c        Paths
		hasMajority bool
		cutOff      []string
	}{
		"nothing fails":            {Failure{}, via("c", ofA), single(), true, nil},
		"a voter dies":             {aDies, via("c", router), single(), true, nil},
		"the requests pass it":     {aDies, via("c", ofA), Paths{}, false, []string{"c"}},
		"the replies pass it":      {aDies, Paths{}, via("b", ofA), false, []string{"c"}},
		"one of two paths does":    {aDies, via("c", ofA, router), Paths{}, true, nil},
		"the only network":         {network, single(), single(), false, []string{"a", "c"}},
		"one of two networks":      {network, Paths{}, single(), true, nil},
		"a LAN is left":            {network, single("c"), single("b"), true, []string{"a"}},
		"it carries only requests": {network, single(), single("b"), false, []string{"a", "c"}},
		"it carries only replies":  {network, single("c"), single(), false, []string{"a", "c"}},
	} {
		paths := map[string]Paths{"b": c.b, "c": c.c}
		got := After(c.failure, "b", []string{"a", "b", "c"}, func(node string) Paths { return paths[node] })
		if got.HasMajority != c.hasMajority || !slices.Equal(slices.Sorted(maps.Keys(got.CutOff)), c.cutOff) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
