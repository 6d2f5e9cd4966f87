package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// at is an instance on one node, with its interface and network.
type at struct {
	node, name, state, dev, network, vip string
	vrid                                 int
	held                                 time.Duration
}

func cluster(parts ...at) Input {
	in := Input{Cluster: "edge", Now: now, Quorum: status.Quorum{Have: true, Voters: 3, Alive: 3, FailureTolerance: 1}}
	nodes := map[string]int{}
	all := []status.Node{}
	for n, p := range parts {
		if _, known := nodes[p.node]; !known {
			nodes[p.node] = len(all)
			all = append(all, status.Node{Name: p.node, UUID: p.node, AsOf: now, Live: true, Networks: map[string][]string{}})
			in.Members = append(in.Members, status.Member{Name: p.node, Status: "alive"})
		}
		x := &all[nodes[p.node]]
		x.Networks[p.dev] = []string{p.network, "fe80::1/64"}
		family := 4
		if strings.Contains(p.vip, ":") {
			family = 6
		}
		x.Instances = append(x.Instances, ipc.InstanceStatus{
			Name: p.name, Family: family, VRID: p.vrid, Interface: p.dev, State: p.state, Since: now.Add(-p.held), Priority: 100 + n, Effective: 100 + n,
			VIPs: []string{p.vip}, AdvertMS: 1000, DownMS: 3600, Policy: "availability",
		})
	}
	in.Self, in.Others = all[0], all[1:]
	return in
}

// The holders of an address are all nodes that answer for it on its LAN, regardless of the VRIDs and
// names of their instances.
func TestHoldersAreCountedByAddressAndLAN(t *testing.T) {
	const lan, other, vip, local = "10.0.0.1/24", "10.0.1.1/24", "10.0.0.100/24", "fe80::1/64"
	for name, c := range map[string]struct {
		parts []at
		code  int
		says  string // empty: no conflict is reported
		held  []string
	}{
		"two VRIDs": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0", lan, vip, 51, time.Minute}, {"lb2", "VI_1", "BACKUP", "eth0", lan, vip, 51, time.Minute},
			{"lb3", "VI_1", "MASTER", "eth0", lan, vip, 52, 5 * time.Second},
		}, 2, "VI_1 (10.0.0.100) is held by lb1 and lb3 at once: their virtual_router_id is 51 on lb1 and 52 on lb3", []string{status.ByTwo}},
		"two VRIDs, at first": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0", lan, vip, 51, time.Minute}, {"lb3", "VI_1", "MASTER", "eth0", lan, vip, 52, 3 * time.Second},
		}, 1, "held by lb1 and lb3 at once", []string{status.ByTwo}},
		"two VRIDs, one node is backup": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0", lan, vip, 51, time.Minute}, {"lb3", "VI_1", "BACKUP", "eth0", lan, vip, 52, time.Minute},
		}, 1, "", []string{status.ByOne}},
		"two names": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0", lan, vip, 51, time.Minute}, {"lb3", "VI_9", "MASTER", "bond0", lan, "10.0.0.100/32", 52, time.Minute},
		}, 2, "10.0.0.100 is held by lb1 and lb3 at once, as part of VI_1 with virtual_router_id 51, and VI_9 with 52", []string{status.ByTwo, status.ByTwo}},
		"two names, one node is backup": {[]at{
			{"lb3", "VI_9", "BACKUP", "bond0", lan, vip, 52, time.Minute}, {"lb1", "VI_1", "MASTER", "eth0", lan, vip, 51, time.Minute},
		}, 1, "", []string{status.ByOne, status.ByOne}},
		"one address on two VLANs": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0.1", lan, local, 1, time.Minute}, {"lb1", "VI_2", "BACKUP", "eth0.2", other, local, 2, time.Minute},
			{"lb2", "VI_1", "BACKUP", "eth0.1", lan, local, 1, time.Minute}, {"lb2", "VI_2", "MASTER", "eth0.2", other, local, 2, time.Minute},
		}, 0, "", []string{status.ByOne, status.ByOne}},
		"one address and one VRID on two VLANs": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0.1", lan, local, 1, time.Minute}, {"lb2", "VI_2", "MASTER", "eth0.2", other, local, 1, time.Minute},
		}, 1, "", []string{status.ByOne, status.ByOne}},
		"tenants with one network": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0.1", lan, vip, 1, time.Minute}, {"lb1", "VI_2", "BACKUP", "eth0.2", lan, vip, 2, time.Minute},
			{"lb2", "VI_1", "BACKUP", "eth0.1", lan, vip, 1, time.Minute}, {"lb2", "VI_2", "MASTER", "eth0.2", lan, vip, 2, time.Minute},
		}, 0, "", []string{status.ByOne, status.ByOne}},
		"fe80::1 twice on a VLAN": {[]at{
			{"lb1", "VI_1", "MASTER", "eth0.1", lan, local, 1, time.Minute}, {"lb2", "VI_2", "MASTER", "eth0.1", lan, local, 2, time.Minute},
		}, 2, "fe80::1 is held by lb1 and lb2 at once", []string{status.ByTwo, status.ByTwo}},
	} {
		s := Assemble(cluster(c.parts...))
		text := strings.Join(s.Warnings, "\n")
		if s.Code() != c.code || strings.Contains(text, "at once") != (c.says != "") || !strings.Contains(text, c.says) || strings.Contains(text, "nobody holds") {
			t.Errorf("%s: code %d\n%s", name, s.Code(), text)
		}
		if strings.Count(text, "at once") > 1 {
			t.Errorf("%s: the conflict is reported twice\n%s", name, text)
		}
		var held []string
		for _, i := range s.Instances {
			held = append(held, i.Held)
		}
		if strings.Join(held, " ") != strings.Join(c.held, " ") {
			t.Errorf("%s: held by %q, want %q", name, held, c.held)
		}
	}
}

// Clones have the MAC address of their original. A virtual router's MAC address is shared by design.
func TestDuplicateMACAddressIsReported(t *testing.T) {
	for mac, want := range map[string]bool{"02:00:00:00:00:01": true, "00:00:5e:00:01:33": false, "00:00:00:00:00:00": false} {
		in := three()
		in.Self.MACs, in.Others[1].MACs = []string{"02:00:00:00:00:02", mac}, []string{mac}
		text := strings.Join(Assemble(in).Warnings, "\n")
		if strings.Contains(text, "lb1 and lb2 have the same MAC address "+mac) != want {
			t.Errorf("%s: %s", mac, text)
		}
	}
}

// use_vmac may give all nodes one MAC address, and a reinstalled host has that of its previous
// identity.
func TestSharedMACAddressesThatAreNoDuplicates(t *testing.T) {
	for name, c := range map[string]struct {
		change func(in *Input, x *status.Node)
		twins  bool
	}{
		"use_vmac":          {func(in *Input, _ *status.Node) { in.Self.VirtualMACs = in.Self.MACs }, false},
		"gone a moment ago": {func(_ *Input, x *status.Node) { x.Live, x.Lost = false, now.Add(-10*time.Second) }, true},
		"long gone":         {func(_ *Input, x *status.Node) { x.Live, x.Lost = false, now.Add(-time.Hour) }, false},
		"lost by gossip, and heard by VRRP": {func(in *Input, x *status.Node) {
			x.Live, x.Lost, in.Members[0].Status = false, now.Add(-time.Hour), "dead"
		}, true},
	} {
		in := three()
		in.Self.MACs, in.Others[1].MACs = []string{"02:00:00:00:00:01"}, []string{"02:00:00:00:00:01"}
		c.change(&in, &in.Others[1])
		if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "the same MAC address") != c.twins {
			t.Errorf("%s: %s", name, text)
		}
	}
}

// Nodes that a switch confuses reply intermittently, and never on all paths. That is not a closed
// port.
func TestDuplicateMACAddressHidesOtherCauses(t *testing.T) {
	for name, mixed := range map[string]func(*status.Node){
		"one is silent": func(n *status.Node) {
			n.Live, n.Signs = false, status.Signs{Address: "10.0.0.1:7946", Port: status.Silent, LAN: status.Answers}
		},
		"one loses datagrams": func(n *status.Node) { n.Signs = status.Signs{Address: "10.0.0.1:7946", UDP: status.Silent} },
		"one replies only to a relay": func(n *status.Node) {
			n.Via, n.Signs = "lb3", status.Signs{Address: "10.0.0.1:7946", Port: status.Silent, LAN: status.Answers}
		},
	} {
		in := three()
		in.Self.MACs, in.Others[1].MACs = []string{"02:00:00:00:00:01"}, []string{"02:00:00:00:00:01"}
		mixed(&in.Others[1])
		text := strings.Join(Assemble(in).Warnings, "\n")
		if !strings.Contains(text, "lb1 and lb2 have the same MAC address") || strings.Contains(strings.ToLower(text), "allow") {
			t.Errorf("%s: %s", name, text)
		}
	}
}
