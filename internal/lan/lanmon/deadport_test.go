package lanmon

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

var siteVIP, siteGateway = netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.0.0.254")

// site is a cluster whose adverts use eth1, while its address is on eth0. The first node holds it.
type site struct {
	nodes []*siteNode

	mu       sync.Mutex
	isolated bool // on eth0, the nodes reach only the gateway
	filtered bool // the address does not reply
}

// siteNode is the Process and the Gossip of one Scanner.
type siteNode struct {
	Process // other methods panic
	*site
	scanner *Scanner
	index   int

	isUnplugged bool
	knows       []netip.Addr // its neighbours on a LAN without a gateway; nil: there is a gateway
	value       []byte
	sent        []time.Time // the probes on eth0
}

// newSite starts the nodes. knows has the neighbours of each one, if the LAN has no gateway.
func newSite(t *testing.T, count int, knows ...netip.Addr) *site {
	s := &site{}
	for index := range count {
		n := &siteNode{site: s, index: index}
		if len(knows) > 0 {
			n.knows = knows[index : index+1]
		}
		n.scanner = NewScanner(n, n, lan.NewClient(n.open, n.LastSnapshot, nil), true, slog.New(slog.DiscardHandler))
		n.scanner.neighbours = n.neighbours
		s.nodes = append(s.nodes, n)
	}
	for _, n := range s.nodes {
		snap, view := n.LastSnapshot(), n.View()
		n.scanner.setSegments(segmentsOf(&snap, &view))
		go newPortScan(n.scanner, "eth0").run(t.Context())
	}
	return s
}

func (s *site) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// findings lists the nodes that are a last resort, and those that report the address as unreachable.
func (s *site) findings() string {
	var list []string
	for _, n := range s.nodes {
		snap := n.LastSnapshot()
		var report status.Node
		n.scanner.Report(&report, time.Now())
		n.scanner.ReportDeadPorts(&report)
		if o := n.scanner.Overrides(&snap)(&snap.Instances[0]); o.Leaves() && len(report.Alarms) == 1 && len(report.Flaws) == 1 {
			list = append(list, n.Name()+" leaves")
		}
		if len(report.Mute) > 0 {
			list = append(list, n.Name()+" misses")
		}
	}
	return strings.Join(list, ", ")
}

func (n *siteNode) Name() string                          { return fmt.Sprint("lb", n.index+1) }
func (n *siteNode) source() netip.Addr                    { return netip.AddrFrom4([4]byte{10, 1, 0, byte(n.index + 1)}) }
func (n *siteNode) address() netip.Addr                   { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n.index + 1)}) }
func (n *siteNode) Republish(context.Context)             {}
func (n *siteNode) Event(reasoncode.Code, string, string) {}
func (n *siteNode) Size() int                             { return len(n.nodes) }
func (n *siteNode) Contact() (time.Duration, int)         { return 0, len(n.nodes) - 1 }

func (n *siteNode) Snapshot(context.Context) (ipc.Snapshot, error) { return n.LastSnapshot(), nil }

func (n *siteNode) LastSnapshot() ipc.Snapshot {
	i := ipc.InstanceStatus{
		Name: "VI_1", Family: 4, Interface: "eth1", Source: n.source().String(), State: string(ipc.Master), Priority: 100, AdvertMS: 1000,
		VIPs: []string{siteVIP.String() + "/24"}, Devs: []string{"eth0"},
	}
	if n.index > 0 {
		i.State, i.Heard = string(ipc.Backup), []ipc.Heard{{Source: n.nodes[0].source().String(), Wire: ipc.WireLAN, Priority: 100}}
	}
	return ipc.Snapshot{Instances: []ipc.InstanceStatus{i}, Links: []ipc.LinkStatus{
		{Name: "eth0", Addrs: []string{n.address().String() + "/24"}}, {Name: "eth1", Addrs: []string{n.source().String() + "/24"}},
	}}
}

func (n *siteNode) View() mesh.View {
	view := mesh.View{Self: n.Name()}
	for _, x := range n.nodes {
		digest := mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1", Family: 4, Source: x.source()}}}
		view.Nodes = append(view.Nodes, mesh.Node{UUID: x.Name(), Name: x.Name(), Status: mesh.Alive, Digest: digest})
	}
	return view
}

func (n *siteNode) Publish(_ string, value []byte) error {
	n.change(func() { n.value = value })
	return nil
}

func (n *siteNode) PeerValues(string) map[string][]byte {
	values := map[string][]byte{}
	n.change(func() {
		for _, x := range n.nodes {
			if x != n && x.value != nil {
				values[x.Name()] = x.value
			}
		}
	})
	return values
}

func (n *siteNode) neighbours(string) (hosts []netip.Addr, hasGateway bool) {
	n.change(func() { hosts = n.knows })
	if hosts == nil {
		return []netip.Addr{siteGateway}, true
	}
	return hosts, false
}

func (n *siteNode) open(string, bool) (lan.Socket, error) { return &siteSocket{node: n}, nil }

type siteSocket struct {
	node    *siteNode
	replies []netif.Seen
}

func (s *siteSocket) Close() error { return nil }

func (s *siteSocket) Drain(see func(netif.Seen)) error {
	for _, x := range s.replies {
		see(x)
	}
	s.replies = nil
	return nil
}

func (s *siteSocket) ProbeFrom(_, target netip.Addr) error {
	n := s.node
	n.change(func() {
		n.sent = append(n.sent, time.Now())
		reachesHolder := target == siteVIP && n.index > 0 && !n.nodes[0].isUnplugged && !n.isolated && !n.filtered
		reachesMember := slices.ContainsFunc(n.nodes, func(x *siteNode) bool { return x.address() == target && !x.isUnplugged })
		if !n.isUnplugged && (target == siteGateway || reachesHolder || reachesMember) {
			s.replies = append(s.replies, netif.Seen{IsReply: true, ToMe: true, Sender: target, MAC: netif.MAC{2, 5: 1}})
		}
	})
	return nil
}

func TestDeadPortIsFoundOnTheAddressesOwnInterface(t *testing.T) {
	for name, c := range map[string]struct {
		nodes      int
		isIsolated bool
		isFiltered bool
		unplugged  []int
		want       string
	}{
		"the holder's port":    {nodes: 3, unplugged: []int{0}, want: "lb1 leaves, lb2 misses, lb3 misses"},
		"the holder of a pair": {nodes: 2, unplugged: []int{0}, want: "lb1 leaves, lb2 misses"},
		"the backup of a pair": {nodes: 2, unplugged: []int{1}, want: "lb2 leaves"},
		"the whole switch":     {nodes: 2, unplugged: []int{0, 1}, want: "lb1 leaves, lb2 leaves"},
		"a filter":             {nodes: 2, isFiltered: true, want: "lb2 misses"},
		"isolated ports":       {nodes: 3, isIsolated: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, c.nodes)
				s.change(func() { s.isolated = c.isIsolated })
				fail := func(isBroken bool) {
					s.change(func() {
						s.filtered = c.isFiltered && isBroken
						for _, n := range c.unplugged {
							s.nodes[n].isUnplugged = isBroken
						}
					})
				}
				time.Sleep(time.Minute)
				if isShared := s.nodes[0].scanner.IsShared(lan.LAN{Dev: "eth0"}); s.findings() != "" || isShared == c.isIsolated {
					t.Fatalf("at rest: %q, and the holder shares the LAN: %t", s.findings(), isShared)
				}
				fail(true)
				for _, wait := range []time.Duration{25 * time.Second, 2 * time.Minute} {
					if time.Sleep(wait); s.findings() != c.want {
						t.Errorf("after %s: %q, want %q", wait, s.findings(), c.want)
					}
				}
				fail(false)
				if time.Sleep(10 * time.Second); s.findings() != "" {
					t.Errorf("after the repair: %q", s.findings())
				}
				s.change(func() { s.expectBudget(t) })
			})
		})
	}
}

func TestDeadPortOnALANWithoutAGateway(t *testing.T) {
	holder, backup, client := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), siteGateway
	for name, c := range map[string]struct {
		knows     []netip.Addr
		unplugged int
		want      string
		isShared  bool // the holder could hear a successor
	}{
		"the backup's port on an idle LAN":          {[]netip.Addr{backup, holder}, 1, "lb2 misses", true},
		"the holder's port, and it has a client":    {[]netip.Addr{client, holder}, 0, "lb1 leaves, lb2 misses", false},
		"the holder's port, and the backup has one": {[]netip.Addr{backup, client}, 0, "lb1 leaves, lb2 misses", false},
		"the holder's port, and it knows nobody":    {[]netip.Addr{{}, client}, 0, "lb2 misses", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 2, c.knows...)
				time.Sleep(time.Minute)
				s.change(func() { s.nodes[c.unplugged].isUnplugged = true })
				time.Sleep(40 * time.Second)
				if isShared := s.nodes[0].scanner.IsShared(lan.LAN{Dev: "eth0"}); s.findings() != c.want || isShared != c.isShared {
					t.Errorf("got %q, want %q; the holder shares the LAN: %t", s.findings(), c.want, isShared)
				}
			})
		})
	}
}

func (s *site) expectBudget(t *testing.T) {
	for _, n := range s.nodes {
		for at := range len(n.sent) - 1 {
			if gap := n.sent[at+1].Sub(n.sent[at]); gap < lan.Gap {
				t.Errorf("%s has sent two probes within %s", n.Name(), gap)
			}
		}
	}
}

func TestSightingsFitIntoGossip(t *testing.T) {
	s := NewScanner(nil, nil, nil, true, nil)
	for n := range 200 {
		s.noteSighting(sightingKey{fmt.Sprint("vlan", n), "lb1", reached}, netip.AddrFrom4([4]byte{10, 0, byte(n), 100}), ownPort{})
	}
	s.noteSighting(sightingKey{"vlan199", "lb1", missed}, netip.MustParseAddr("10.0.199.100"), ownPort{})
	if value := s.encodeSightingsLocked(); len(value) > mesh.MaxValueSize || !strings.Contains(string(value), "10.0.199.100") {
		t.Errorf("got %s", value)
	}
}

func TestDeadPortAffectsSyncGroupsButNotUntrackedAddresses(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.0.0.101")
	s := NewScanner(nil, nil, nil, true, nil)
	s.segments = map[string]*segment{"eth0": {ownDev: []netip.Addr{a, b}, instanceOf: map[netip.Addr]string{a: "VI_1", b: "VI_untracked"}}}
	s.deadPorts["eth0"] = true
	snap := &ipc.Snapshot{
		Groups:    []ipc.GroupStatus{{Members: []string{"VI_1", "VI_2"}}},
		Untracked: map[string]ipc.Untracked{"eth0": {Others: []string{"VI_untracked"}}},
	}
	if got := s.behindDeadPorts(snap)["eth0"]; !slices.Equal(got, []string{"VI_1", "VI_2"}) {
		t.Errorf("got %v", got)
	}
}
