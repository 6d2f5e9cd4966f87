package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// This file draws and builds the clusters of TestOneFaultSearch. No file in them names a fencing policy.

// network is one switch with its subnet. The routers are on all networks of a layout but farNetwork.
type network int

const (
	noNetwork  network = -1
	farNetwork network = 9 // at another site, behind the gateway
)

// The numbers of the hosts in each subnet. The routers count from 1.
const (
	witnessHost = 20
	farHost     = 30 // the routers of the second site follow it
	clientHost  = 200
	gatewayHost = 254
)

type witnessPlace string

const (
	noWitness     witnessPlace = ""
	localWitness  witnessPlace = "local"
	routedWitness witnessPlace = "routed"
	// detouredWitness is routed, and the default route of n2 leads through n1.
	detouredWitness witnessPlace = "detoured"
)

// offering is a VRRP instance with one address.
type offering struct {
	adverts, clients network
	interval         time.Duration
	hasScript        bool
	noPreempt        bool
}

// failoverTime is VRRP's timeout at the lowest priority, but no less than a fence needs.
func (s offering) failoverTime() time.Duration { return max(4*s.interval, 1200*time.Millisecond) }

type layout struct {
	lans, routers int
	witness       witnessPlace
	public        network    // has addresses that `invite` does not use as a second path
	closed        network    // drops the datagrams of the peer link
	offerings     []offering // those on farNetwork belong to the second site
	joins         []string   // the hosts in the order in which they join; the first invites
}

func drawLayout(r *rand.Rand) layout {
	l := layout{lans: 1 + r.IntN(3), routers: 2 + r.IntN(2), public: noNetwork, closed: noNetwork}
	anyLAN := func() network { return network(r.IntN(l.lans)) }
	if l.routers == 2 || r.IntN(5) == 0 {
		l.witness = []witnessPlace{localWitness, localWitness, routedWitness, routedWitness, detouredWitness}[r.IntN(5)]
	}
	if l.lans > 1 && r.IntN(2) == 0 {
		l.public = anyLAN()
	}
	if l.lans > 1 && r.IntN(5) == 0 {
		l.closed = anyLAN()
	}
	intervals := []time.Duration{300 * time.Millisecond, time.Second, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second}
	draw := func(lan network) offering {
		return offering{adverts: lan, clients: lan, interval: intervals[r.IntN(len(intervals))], hasScript: r.IntN(3) == 0, noPreempt: r.IntN(2) == 0}
	}
	for range 1 + r.IntN(3) {
		s := draw(anyLAN())
		if r.IntN(4) == 0 {
			s.adverts = anyLAN()
		}
		l.offerings = append(l.offerings, s)
	}
	if l.lans > 1 && r.IntN(6) == 0 { // rented servers, whose adverts all use a private network
		l.public = 1
		for n := range l.offerings {
			l.offerings[n].adverts, l.offerings[n].clients = 0, 1
		}
	}
	if r.IntN(10) == 0 {
		l.offerings = append(l.offerings, draw(farNetwork))
	}
	l.joins = l.hosts()
	others := l.joins[1:]
	r.Shuffle(len(others), func(a, b int) { others[a], others[b] = others[b], others[a] })
	return l
}

// hosts returns the names of the members.
func (l *layout) hosts() []string {
	names := []string{"n1", "n2", "n3"}[:l.routers]
	if l.witness != noWitness {
		names = append(names, "w")
	}
	if slices.ContainsFunc(l.offerings, func(s offering) bool { return s.clients == farNetwork }) {
		names = append(names, "s1", "s2")
	}
	return names
}

// networks returns the routers' LANs, followed by farNetwork.
func (l *layout) networks() []network { return append([]network{0, 1, 2}[:l.lans], farNetwork) }

func (n network) switchName() string { return fmt.Sprint("net", int(n)) }

func (n network) dev() string { return fmt.Sprint("eth", int(n)) }

func (l *layout) address(n network, host int) netip.Addr {
	if n == l.public {
		return netip.AddrFrom4([4]byte{198, 51, 100, byte(host)})
	}
	return netip.AddrFrom4([4]byte{10, 7, byte(n), byte(host)})
}

// vip returns the address of the offering with this index.
func (l *layout) vip(index int) netip.Addr { return l.address(l.offerings[index].clients, 100+index) }

// conf returns the keepalived.conf of the router of this rank at one of the sites.
func (l *layout) conf(rank int, isFar bool) string {
	text := "global_defs {\n vrrp_version 3\n script_user root\n}\n"
	for index, s := range l.offerings {
		if (s.clients == farNetwork) != isFar {
			continue
		}
		text += fmt.Sprintf("vrrp_instance VI_%d {\n state BACKUP\n interface %s\n virtual_router_id %d\n priority %d\n advert_int %g\n",
			index, s.adverts.dev(), 51+index, fleetPriority(rank), s.interval.Seconds())
		if s.hasScript {
			text += " notify /bin/true\n"
		}
		if s.noPreempt {
			text += " nopreempt\n"
		}
		text += fmt.Sprintf(" virtual_ipaddress {\n  %s/24 dev %s\n }\n}\n", l.vip(index), s.clients.dev())
	}
	return text
}

// plant is a layout that has been built.
type plant struct {
	*fleet
	layout  *layout
	client  *lab.Host
	plugged map[network][]*lab.Host
}

// build creates the hosts, and starts their daemons without a cluster.
func (l *layout) build(t *testing.T) *plant {
	t.Helper()
	lab.Require(t, lab.Nftables)
	var switches []string
	for _, n := range l.networks() {
		switches = append(switches, n.switchName())
	}
	p := &plant{fleet: &fleet{world: newWorld(t, switches...)}, layout: l, plugged: map[network][]*lab.Host{}}
	p.plug("gateway", gatewayHost, netip.Addr{}, l.networks()...)
	p.client = p.plug("client", clientHost, netip.Addr{}, l.networks()...)
	for _, name := range l.joins {
		p.nodes = append(p.nodes, p.newMember(name))
	}
	if l.closed != noNetwork {
		rule := fmt.Sprintf("ip daddr %s/24 udp dport 7947 drop", l.address(l.closed, 0))
		p.run(p.Switch(), "nft", "table bridge closed { chain c { type filter hook forward priority 0; "+rule+"; }; }")
	}
	for _, m := range p.nodes {
		p.start(m)
	}
	return p
}

func (p *plant) newMember(name string) *member {
	l := p.layout
	rank := int(name[len(name)-1] - '0')
	near, far := l.address(0, gatewayHost), l.address(farNetwork, gatewayHost)
	switch {
	case name == "w" && l.witness == localWitness:
		return &member{Host: p.plug(name, witnessHost, near, 0), conf: "global_defs {\n}\n"}
	case name == "w":
		return &member{Host: p.plug(name, witnessHost, far, farNetwork), conf: "global_defs {\n}\n"}
	case strings.HasPrefix(name, "s"):
		return &member{Host: p.plug(name, farHost+rank, far, farNetwork), conf: l.conf(rank, true)}
	case name == "n2" && l.witness == detouredWitness:
		near = l.address(0, 1)
	}
	return &member{Host: p.plug(name, rank, near, l.networks()[:l.lans]...), conf: l.conf(rank, false)}
}

// plug adds a host that forwards packets.
func (p *plant) plug(name string, host int, gateway netip.Addr, networks ...network) *lab.Host {
	opts := lab.HostOptions{Gateway: gateway, Sysctls: map[string]string{
		"net.ipv4.ip_forward": "1", "net.ipv4.conf.all.send_redirects": "0", "net.ipv4.conf.default.send_redirects": "0",
	}}
	for _, n := range networks {
		opts.Interfaces = append(opts.Interfaces, lab.Iface{Name: n.dev(), Addr: netip.PrefixFrom(p.layout.address(n, host), 24), Switch: n.switchName()})
	}
	h := p.hostWith(name, opts)
	for _, n := range networks {
		p.plugged[n] = append(p.plugged[n], h)
	}
	return h
}

// form makes a cluster by invitations. It returns why the addresses are not safe under a fence, if the
// cluster says so.
func (p *plant) form(declines bool) (obstacle string) {
	p.t.Helper()
	for _, m := range p.nodes {
		p.says(m.proc, "Startup complete")
	}
	first := p.nodes[0]
	p.mustCLI(first, "cluster", "invite")
	if declines {
		text := strings.TrimSuffix(p.text(first.Host, lab.MeshConf, "role"), "}\n")
		p.write(first.Host, lab.MeshConf, 0o644, text+"    fencing { policy availability }\n}\n")
		p.mustCLI(first, "reload")
	}
	for count := 2; count <= len(p.nodes); count++ {
		wasAsked := p.enrol(p.nodes[count-1])
		p.awaitCluster(count, func(f *status.DefaultFence) bool {
			obstacle = f.Reason
			return f.State != status.FencePending && (!wasAsked || obstacle != "")
		})
	}
	return obstacle
}

// enrol lets a host join, and reports whether that took --yes.
func (p *plant) enrol(m *member) (wasAsked bool) {
	p.t.Helper()
	role := "voter"
	if m.Name() == "w" {
		role = "witness"
	}
	_, text := p.cli(p.nodes[0], "cluster", "invite", "--role", role)
	join := strings.Fields(joining.FindString(text))
	if len(join) == 0 {
		p.t.Fatalf("no invitation: %s", text)
	}
	code, text := p.cli(m, join[1:]...)
	if code != 0 && strings.Contains(text, "--yes") {
		p.mustCLI(m, append(join[1:], "--yes")...)
		return true
	}
	if code != 0 {
		p.t.Fatalf("the join of %s exits with %d: %s", m.Name(), code, text)
	}
	return false
}

// awaitCluster waits until the first count hosts are members that vote, and the fence satisfies isDecided.
func (p *plant) awaitCluster(count int, isDecided func(*status.DefaultFence) bool) {
	p.t.Helper()
	for _, m := range p.nodes[:count] {
		p.await(m.Name()+" to know its cluster", func() bool {
			s, err := p.ask(m)
			isWhole := err == nil && s.Quorum.Have && s.DefaultFence.Votes == count && s.Quorum.Alive >= s.Quorum.Voters
			return isWhole && isDecided(&s.DefaultFence) && (s.DefaultFence.Reason != "" || len(s.MissingVotes()) == 0)
		})
	}
}

// await polls for as long as several of the slowest failovers take.
func (p *plant) await(what string, ok func() bool) {
	p.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); p.pass(250 * time.Millisecond) {
		if time.Now().After(end) {
			s, err := p.ask(p.nodes[0])
			p.t.Fatalf("timed out waiting for %s; last seen: %v %s", what, err, brief(&s))
		}
	}
}

// awaitHolders waits until each address has one holder that will stay, and returns their names.
func (p *plant) awaitHolders() (names []string) {
	p.t.Helper()
	for index, s := range p.layout.offerings {
		var holders []string
		p.await(p.layout.vip(index).String()+" to come to rest", func() bool {
			holders, _ = p.Holders(p.layout.vip(index)) // an error is reported as a timeout
			return len(holders) == 1 && (s.noPreempt || strings.HasSuffix(holders[0], "1"))
		})
		names = append(names, holders[0])
	}
	return names
}
