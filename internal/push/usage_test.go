package push

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// neighbour is a LAN with one other host.
type neighbour struct {
	mac        netif.MAC
	has        []string // its addresses
	isProxy    bool     // it replies for every address
	proxiesND  bool     // its replies lack the Override flag
	isGateway  bool     // its first address is the default gateway
	isMember   bool
	isStopped  bool          // as a member
	broadcasts bool          // its replies
	delay      time.Duration // of its replies
	advert     *vrids.Row

	pending []netip.Addr
	probes  int
	sent    time.Time
}

func (n *neighbour) Close() error { return nil }

func (n *neighbour) ProbeFrom(_, target netip.Addr) error {
	n.probes++
	n.sent = time.Now()
	n.pending = append(n.pending, target)
	return nil
}

func (n *neighbour) Drain(f func(netif.Seen)) error {
	if time.Since(n.sent) < n.delay {
		return nil
	}
	for _, a := range n.pending {
		if n.isProxy || slices.Contains(n.has, a.String()) {
			f(netif.Seen{Sender: a, MAC: n.mac, IsReply: true, ToMe: !n.broadcasts, IsProxy: n.proxiesND})
		}
	}
	n.pending = nil
	return nil
}

// detector returns a node on the neighbour's LAN that runs an instance with 10.0.0.100.
func (n *neighbour) detector() *duplicateDetector {
	last := func() ipc.Snapshot {
		return ipc.Snapshot{
			Links:     []ipc.LinkStatus{{Name: "eth0", Up: true, Addrs: []string{"10.0.0.2/24", "fd00::2/64"}}},
			Instances: []ipc.InstanceStatus{{Name: "VI_1", Interface: "eth0", Source: "10.0.0.2", VIPs: []string{"10.0.0.100/24"}}},
		}
	}
	var view mesh.View
	if n.isMember {
		view.Nodes = []mesh.Node{{Status: phrase.Either(n.isStopped, mesh.Left, mesh.Alive), Digest: mesh.Digest{Wire: mesh.Wire{MACs: []string{n.mac.String()}}}}}
	}
	return &duplicateDetector{
		log:  slog.New(slog.DiscardHandler),
		last: last, view: func() mesh.View { return view },
		probes: lan.NewClient(func(string, bool) (lan.Socket, error) { return n, nil }, last, nil),
		gateways: func(string) []netip.Addr {
			if !n.isGateway {
				return nil
			}
			return []netip.Addr{netip.MustParseAddr(n.has[0])}
		},
		listen: func(ctx context.Context, _ []string, each func(vrids.Row)) error {
			if n.advert != nil {
				each(*n.advert)
			}
			<-ctx.Done()
			return nil
		},
	}
}

// requestFor returns the request for an instance with some addresses and further lines, followed by
// other blocks.
func requestFor(t *testing.T, addresses, lines, blocks string) *usageRequest {
	t.Helper()
	text := "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\n" + lines + "\nvirtual_ipaddress {\n" + addresses + "\n}\n}\n" + blocks
	c, problems := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{})
	if c == nil {
		t.Fatal(problems)
	}
	return &usageRequest{Addresses: newAddresses(c, nil, &config.Mesh{})}
}

func TestWhoMayReplyForANewAddress(t *testing.T) {
	const vip, host, other = "10.0.0.10", "another host", "10.0.0.9"
	advert := func(vrid int, address string) *vrids.Row {
		return &vrids.Row{Family: 4, VRID: vrid, Sender: netip.MustParseAddr(other), Addresses: []netip.Addr{netip.MustParseAddr(address)}}
	}
	realServer := func(address string) string {
		return "virtual_server " + vip + " 80 {\nlb_kind DR\nreal_server " + address + " 80 {\n}\n}\n"
	}
	for name, c := range map[string]struct {
		address, lines, blocks string
		lan                    neighbour
		owner                  string // in the refusal; empty if there is none
	}{
		"nobody":                       {address: vip},
		"a host":                       {address: vip, lan: neighbour{has: []string{vip}}, owner: host},
		"a slow host":                  {address: vip, lan: neighbour{has: []string{vip}, delay: 600 * time.Millisecond}, owner: host},
		"a broadcast reply":            {address: vip, lan: neighbour{has: []string{vip}, broadcasts: true}, owner: host},
		"a stopped member":             {address: vip, lan: neighbour{has: []string{vip}, isMember: true, isStopped: true}, owner: host},
		"a block":                      {address: "10.0.0.120", lan: neighbour{has: block(101, 130)}, owner: host},
		"all but the lowest addresses": {address: vip, lan: neighbour{has: block(5, 254)}, owner: host},
		"all but the highest":          {address: vip, lan: neighbour{has: block(1, 250)}, owner: host},
		"an IPv6 host":                 {address: "fd00::10", lan: neighbour{has: []string{"fd00::10"}}, owner: host},
		"a static address":             {address: "10.0.0.100", blocks: "static_ipaddress {\n" + vip + "/24 dev eth0\n}\n", lan: neighbour{has: []string{vip}}, owner: host},
		"the gateway":                  {address: vip, lan: neighbour{has: []string{vip}, isGateway: true}, owner: "the gateway"},
		"a gateway with proxy ARP":     {address: vip, lan: neighbour{has: []string{vip}, isGateway: true, isProxy: true}, owner: "the gateway"},
		"the gateway of a cloud":       {address: vip, lines: "cloud_address aws", lan: neighbour{has: []string{vip}, isGateway: true}, owner: "the gateway"},
		"a member as the gateway":      {address: vip, lan: neighbour{has: []string{vip}, isGateway: true, isMember: true}},
		"proxy ARP":                    {address: vip, lan: neighbour{isProxy: true}},
		"a proxy outside the subnet":   {address: "192.0.2.7/32", lan: neighbour{isProxy: true}},
		"a proxy for one IPv6 address": {address: "fd00::10", lan: neighbour{has: []string{"fd00::10"}, proxiesND: true}},
		"a cloud":                      {address: vip, lines: "cloud_address aws", lan: neighbour{has: []string{vip}}},
		"lan_probe off":                {address: vip, lines: "lan_probe off", lan: neighbour{has: []string{vip}}},
		"a member":                     {address: vip, lan: neighbour{has: []string{vip}, isMember: true}},
		"this node's instance":         {address: "10.0.0.100", lan: neighbour{has: []string{"10.0.0.100"}}},
		"a keepalived peer":            {address: vip, lan: neighbour{has: []string{vip}, advert: advert(51, vip)}},
		"its excluded address":         {address: vip, lan: neighbour{has: []string{vip, other}, advert: advert(51, "10.0.0.100")}},
		"its virtual MAC address":      {address: vip, lan: neighbour{has: []string{vip}, mac: netif.VirtualMAC(51, false)}},
		"a unicast peer":               {address: vip, lines: "unicast_peer {\n" + other + "\n}", lan: neighbour{has: []string{vip, other}}},
		"another virtual router":       {address: vip, lan: neighbour{has: []string{vip, other}, mac: netif.VirtualMAC(52, false), advert: advert(52, vip)}, owner: host},
		"a real server":                {address: vip, blocks: realServer(other), lan: neighbour{has: []string{vip, other}}},
		"a real server's own address":  {address: vip, blocks: realServer(vip), lan: neighbour{has: []string{vip}}, owner: host},
	} {
		t.Run(name, func(t *testing.T) {
			q := requestFor(t, c.address, c.lines, c.blocks)
			synctest.Test(t, func(t *testing.T) {
				if c.lan.mac == (netif.MAC{}) {
					c.lan.mac = netif.MAC{2, 5: 0x66}
				}
				got := ""
				for _, x := range c.lan.detector().usage(t.Context(), q).Used {
					got += x.refusal("lb1").Error()
				}
				if (got == "") != (c.owner == "") || !strings.Contains(got, c.owner) {
					t.Errorf("got the refusal %q, want the owner %q", got, c.owner)
				}
			})
		})
	}
}

func TestLongListIsProbedInPartWithTheGatewayFirst(t *testing.T) {
	var lines []string
	for n := 200; n < 250; n++ {
		lines = append(lines, address(n).String())
	}
	q := requestFor(t, strings.Join(lines, "\n"), "", "")
	synctest.Test(t, func(t *testing.T) {
		n := &neighbour{mac: netif.MAC{2, 5: 0x66}, has: []string{"10.0.0.249"}, isGateway: true}
		began := time.Now()
		if got := n.detector().usage(t.Context(), q); len(got.Used) != 1 {
			t.Errorf("got %+v, want the gateway", got)
		}
		if took := time.Since(began); took > scanTime+2*lan.Gap {
			t.Errorf("%d probes took %s", n.probes, took)
		}
	})
}

func block(first, last int) (list []string) {
	for n := first; n <= last; n++ {
		list = append(list, address(n).String())
	}
	return list
}

func TestProxyExcusesOnlyItsOwnAddresses(t *testing.T) {
	q := requestFor(t, "fd00::10\nfd00::11", "", "")
	synctest.Test(t, func(t *testing.T) {
		c := (&neighbour{mac: netif.MAC{2, 5: 0x66}, has: []string{"fd00::10"}, proxiesND: true}).detector()
		for _, step := range []string{"plan", "push"} {
			got := c.usage(t.Context(), q)
			if !got.mayBeShared(q.Addresses[0].Prefix.Addr()) || got.mayBeShared(q.Addresses[1].Prefix.Addr()) {
				t.Errorf("%s: got %+v", step, got)
			}
		}
	})
}
