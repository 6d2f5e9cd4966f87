package lanmon

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/mesh"
)

// Excluded addresses are probed too. One on another LAN is probed there too.
func TestEachAddressIsProbedOnItsLAN(t *testing.T) {
	snap := ipc.Snapshot{
		Links: []ipc.LinkStatus{{Name: "eth0", Addrs: []string{"10.0.0.2/24"}}, {Name: "eth1", Addrs: []string{"10.1.0.2/24", "fe80::2/64"}}},
		Instances: []ipc.InstanceStatus{{
			Name: "VI_1", Interface: "eth0", Source: "10.0.0.2", VIPs: []string{"10.0.0.100/24", "10.1.0.100/24"},
			Excluded: []string{"fe80::1/64", "10.0.0.7/32", "10.0.0.101/24", "2001:db8::1/64"}, Devs: []string{"", "eth1", "eth1", "lo"},
		}},
	}
	for state, want := range map[string]string{
		"BACKUP": "eth0 [10.0.0.100 10.0.0.101 10.1.0.100] []; eth1 [] [10.1.0.100 fe80::1]; ",
		"MASTER": "eth0 [10.0.0.100 10.0.0.101 10.1.0.100] []; eth1 [] [10.1.0.100 fe80::1]; ",
	} {
		snap.Instances[0].State = state
		segments, got := segmentsOf(&snap, &mesh.View{}), ""
		for _, dev := range slices.Sorted(maps.Keys(segments)) {
			got += fmt.Sprintf("%s %v %v; ", dev, segments[dev].vips, segments[dev].ownDev)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", state, got, want)
		}
	}
}

// Nodes on one LAN share its probes. Instances with probing off are left out.
func TestSegmentsAreLANsWithInstances(t *testing.T) {
	snap := ipc.Snapshot{
		Links: []ipc.LinkStatus{{Name: "eth0", Addrs: []string{"10.0.0.2/24"}}, {Name: "eth1", Addrs: []string{"10.1.0.2/24"}}},
		Instances: []ipc.InstanceStatus{
			{Name: "VI_1", Family: 4, Interface: "eth0", Source: "10.0.0.2", VIPs: []string{"10.0.0.101/24", "10.0.0.100/24"}},
			{Name: "VI_2", Family: 4, Interface: "vrrp.7", Source: "10.1.0.2", VIPs: []string{"10.1.0.100/32"}},
			{Name: "VI_3", Family: 4, Interface: "eth0", Source: "10.0.0.2", VIPs: []string{"10.0.0.103/24"}, Unasked: true},
		},
	}
	member := func(uuid, source string, s mesh.Status) mesh.Node {
		return mesh.Node{UUID: uuid, Name: uuid, Status: s, Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1", Family: 4, Source: netip.MustParseAddr(source)}}}}
	}
	view := mesh.View{Self: "b", Nodes: []mesh.Node{
		member("a", "10.0.0.1", mesh.Alive), member("b", "10.0.0.2", mesh.Alive), member("c", "10.0.0.3", mesh.Alive),
		member("d", "10.0.0.4", mesh.Dead), member("e", "10.9.0.1", mesh.Alive),
	}}
	got := segmentsOf(&snap, &view)
	if len(got) != 2 || got["eth0"] == nil || got["eth1"] == nil {
		t.Fatalf("LANs: %v", got)
	}
	if g := got["eth0"]; len(g.routers["VI_1"]) != 3 || g.routers["VI_1"][1].IsValid() || len(g.vips) != 2 || g.vips[0] != netip.MustParseAddr("10.0.0.100") {
		t.Errorf("eth0: %+v", g)
	}
	if g := got["eth1"]; len(g.members) != 0 || g.networks[g.vips[0]].Bits() != 24 {
		t.Errorf("eth1: %+v", g)
	}
}

// However large the cluster is, the holder and two backups probe an address.
func TestTwoBackupsWatchAHolder(t *testing.T) {
	source := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)}) }
	for _, nodes := range []int{2, 3, 5, 50} {
		for _, holder := range []int{0, nodes - 1, 200} { // the last one is not a member
			watching := 0
			for self := range nodes {
				g := &segment{routers: map[string][]netip.Addr{}}
				for n := range nodes {
					g.routers["VI_1"] = append(g.routers["VI_1"], source(n))
				}
				g.routers["VI_1"][self] = netip.Addr{}
				watching += boolToInt(self != holder && g.shouldProbe("VI_1", &holderState{settled: true, holder: source(holder)}))
			}
			if want := min(watchers, nodes-boolToInt(holder < nodes)); watching != want {
				t.Errorf("%d nodes, holder %d: %d watch it, want %d", nodes, holder, watching, want)
			}
		}
	}
}

func TestSourceOfAMemberInFaultIsNoControl(t *testing.T) {
	source := netip.MustParseAddr("10.0.0.1")
	snap := &ipc.Snapshot{Links: []ipc.LinkStatus{{Name: "eth0", Addrs: []string{"10.0.0.9/24"}}}}
	for state, want := range map[string]int{"BACKUP": 1, "FAULT": 0} {
		g := &segment{dev: "eth0", members: map[netip.Addr]string{}, routers: map[string][]netip.Addr{}}
		n := &mesh.Node{Name: "lb2", Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1", State: state, Source: source}}}}
		addRouter(snap, map[string]*segment{"VI_1": g}, n, false)
		if len(g.members) != want {
			t.Errorf("in %s: got %v", state, g.members)
		}
	}
}
