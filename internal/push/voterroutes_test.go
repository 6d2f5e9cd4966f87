package push

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/effects"
)

func TestPushKeepsTheRoutesToVoters(t *testing.T) {
	witness, witness6 := netip.MustParseAddr("10.77.5.13"), netip.MustParseAddr("fd77:0:0:5::13")
	virtual := func(addresses string) string {
		return "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\nvirtual_ipaddress {\n" + addresses + "\n}\n}\n"
	}
	const route = "static_routes {\n10.77.5.0/24 via 10.77.0.1\n}\n"
	wide, narrow := virtual("10.77.0.100/16"), virtual("10.77.0.100/24")
	for name, c := range map[string]struct {
		now, next string
		route     lan.Route // to the witness; by default through the default gateway
		inVRF     []string
		fits      string // empty if the push is accepted
	}{
		"a new prefix":                  {next: wide, fits: "/24"},
		"a widened prefix":              {now: narrow, next: wide, fits: "/24"},
		"an IPv6 prefix":                {next: virtual("fd77::100/48"), fits: "/64"},
		"a static address":              {next: "static_ipaddress {\n10.77.0.100/16 dev eth0\n}\n", fits: "/24"},
		"outside the host's subnet":     {next: virtual("10.77.8.100/16"), fits: "/21"},
		"on lo":                         {next: virtual("10.77.0.100/16 dev lo"), route: lan.Route{Bits: 24}, fits: "/32"},
		"a voter on another link":       {next: virtual("10.77.4.100/23"), route: lan.Route{Bits: 16, OnLink: []string{"eth1"}}, fits: "/24"},
		"a voter on the same link":      {next: virtual("10.77.4.100/23"), route: lan.Route{Bits: 16, OnLink: []string{"eth0"}}},
		"the host's subnet":             {next: narrow},
		"an unchanged prefix":           {now: wide, next: virtual("10.77.0.100/16\n10.77.0.101/16")},
		"a narrowed prefix":             {now: virtual("10.77.0.100/8"), next: wide},
		"a more specific route":         {next: wide, route: lan.Route{Bits: 24}},
		"a more specific route is new":  {next: wide + route},
		"noprefixroute":                 {next: virtual("10.77.0.100/16 noprefixroute")},
		"the end of noprefixroute":      {now: virtual("10.77.0.100/16 noprefixroute"), next: wide, fits: "/24"},
		"an interface in another table": {next: wide, inVRF: []string{"eth0"}},
	} {
		c.route.To = witness
		member := &memberAddresses{
			Own: []lan.OwnAddress{
				{Addr: netip.MustParseAddr("10.77.0.11"), Bits: 24, Dev: "eth0"}, {Addr: netip.MustParseAddr("fd77::11"), Bits: 64, Dev: "eth0"},
			},
			Routes: []lan.Route{c.route, {To: witness6}}, InVRF: c.inVRF,
		}
		routers := []effects.Router{{Name: "lb1", Now: modelOf(c.now), Next: modelOf(c.next)}}
		err := checkVoterRoutes(routers, map[string]*memberAddresses{"lb1": member}, map[netip.Addr]string{witness: "w", witness6: "w"})
		if (err == nil) != (c.fits == "") || (err != nil && !strings.Contains(err.Error(), "Use the prefix length "+c.fits+",")) {
			t.Errorf("%s: got %v, want the length %q", name, err, c.fits)
		}
	}
}

func modelOf(text string) *config.Config {
	model, _ := config.Load(&config.Bundle{Name: "keepalived.conf", Files: []config.BundleFile{{Path: "keepalived.conf", Text: text}}}, config.Options{})
	return model
}
