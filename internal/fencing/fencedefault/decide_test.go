package fencedefault

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

var (
	vip     = netip.MustParseAddr("10.0.0.100")
	other   = netip.MustParseAddr("10.0.0.101")
	gateway = netip.MustParseAddr("10.0.0.1")
)

func instance(name string, addresses ...netip.Addr) Instance {
	return Instance{Name: name, Interfaces: []string{"eth0"}, Addresses: addresses}
}

// trio returns three routers that suit fencing. lb1 is the holder.
func trio() []Member {
	var all []Member
	for _, name := range []string{"lb1", "lb2", "lb3"} {
		all = append(all, Member{Name: name, Voters: 3, Port: 7947, OnlyPath: "eth0", Ports: map[string]string{"eth0": "eth0", "eth1": "eth1", "v5": "eth0"}, Instances: []Instance{instance("VI_web", vip)}})
	}
	all[0].Instances[0].Holds = true
	return all
}

func witness(m *Member) { m.IsWitness, m.Instances = true, nil }

// secondLAN adds an instance on another LAN, on which all routers hear each other.
func secondLAN(all []Member) {
	for n := range all {
		all[n].Instances = append(all[n].Instances, Instance{Name: "VI_2", Interfaces: []string{"eth1"}, Addresses: []netip.Addr{other}, HasLAN: true})
		all[n].OnLAN = []string{"lb1", "lb2", "lb3"}
	}
}

func name(all []Member, policy Policy) {
	for _, m := range all {
		for n := range m.Instances {
			m.Instances[n].Policy = policy
		}
	}
}

func withAddresses(all []Member, count int) {
	a := netip.MustParseAddr("10.1.0.0")
	for range count - 1 {
		for n := range all {
			all[n].Instances[0].Addresses = append(all[n].Instances[0].Addresses, a)
		}
		a = a.Next()
	}
}

// obstacles has a cluster for each obstacle. isOfInstance means that naming the instance's policy ends it.
var obstacles = map[string]struct {
	change       func(all []Member)
	kind         Kind
	text         string
	isOfInstance bool
}{
	"a node has just started": {func(m []Member) { m[2].NotReady = "it has just started" }, NotReady, "lb3 is not ready", false},
	"a node is down":          {func(m []Member) { m[2] = Member{Name: "lb3", IsUnreachable: true} }, Unreachable, "lb3 is unreachable", false},
	"a closed port":           {func(m []Member) { m[1].Unanswered = []string{"lb3"} }, PortClosed, "lb2 gets no reply from lb3 on UDP port 7947", false},
	"a stated pair":           {func(m []Member) { m[0].Size, m[1].Size = 2, 2 }, StatedPair, "raise bootstrap_expect", false},
	"too many addresses":      {func(m []Member) { withAddresses(m, MaxAddresses+1) }, TooManyAddresses, "8193 addresses", false},
	"two holders":             {func(m []Member) { m[1].Instances[0].Holds = true }, SeveralHolders, "10.0.0.100 has several holders", true},
	"an owner":                {func(m []Member) { m[0].Instances[0].IsOwner = true }, Owner, "lb1 owns the addresses of VI_web", true},
	"a keepalived":            {func(m []Member) { m[1].Instances[0].Outsider = "10.0.0.9" }, Outsider, "10.0.0.9 is a router of VI_web", true},
	"a check stops the vote":  {func(m []Member) { m[1].Instances[0].StopScript = "chk" }, StopScript, "vrrp_script chk", true},
	"a mixed sync group":      {func(m []Member) { m[1].Instances[0].Declining = "VI_db" }, MixedPolicies, "sync group with VI_db", true},
	"mixed files":             {func(m []Member) { m[2].Instances[0].Policy = Availability }, MixedPolicies, "lb3 has `fencing_policy availability`", true},
	"two LANs on one node": {
		func(m []Member) { m[1].Instances = append(m[1].Instances, instance("VI_2", vip)) }, AddressTwice, "two instances of one node have 10.0.0.100", true,
	},
	"a minority has it": {
		func(m []Member) { m[1].Instances = append(m[1].Instances, instance("VI_2", other)) }, Minority, "10.0.0.101 (VI_2) is on only 1 of the cluster's 3 routers", true,
	},
	"half have it":   {func(m []Member) { witness(&m[2]); m[1].Instances = nil }, Minority, "only 1 of the cluster's 2 routers", true},
	"its own switch": {func(m []Member) { m[1].OnlyPath = "eth1" }, SeparatePath, "the votes of lb2 depend on eth1 alone", true},
	"a witness behind the address": {
		func(m []Member) { witness(&m[2]); m[2].Gateways = map[string][]netip.Addr{"lb1": {vip}} },
		Gateway, "lb1 and lb3 reach each other only through the virtual address 10.0.0.100", true,
	},
	"a witness behind the peer": {
		func(m []Member) {
			witness(&m[2])
			m[0].Own, m[1].Gateways = map[netip.Addr]string{gateway: "eth0"}, map[string][]netip.Addr{"lb3": {gateway}}
		},
		Gateway, "lb2 and lb3 reach each other only through 10.0.0.1 on lb1", true,
	},
	"private adverts": {func(m []Member) { m[0].Instances[0].Devs = []string{"eth1"} }, SeparatePath, "VI_web has clients on eth1", true},
	"addresses on two LANs": {
		func(m []Member) { m[0].Instances[0].Devs = []string{"eth0", "eth1"} }, SeparatePath, "VI_web has clients on eth1", true,
	},
	"a silent second bind":                     {func(m []Member) { m[0].OnlyPath, m[0].OnlyWorking = "", "eth1" }, SilentLAN, "on both networks of `bind`", true},
	"a silent LAN":                             {func(m []Member) { secondLAN(m); m[2].OnLAN = nil }, SilentLAN, "Open UDP port 7947", true},
	"a second LAN beside the previous release": {func(m []Member) { secondLAN(m); m[2].IsOld = true }, SeparatePath, "Upgrading lb3", true},
	"a second LAN with link-local adverts": {
		func(m []Member) { secondLAN(m); m[0].OnLAN, m[0].Instances[1].HasLAN = nil, false }, SeparatePath, "VI_2 has clients on eth1", true,
	},
}

func TestObstacles(t *testing.T) {
	for title, c := range obstacles {
		t.Run(title, func(t *testing.T) {
			all := trio()
			c.change(all)
			d := Decide(all)
			if d.Fences || d.Obstacle == nil || d.Obstacle.Kind != c.kind || !strings.Contains(d.Obstacle.String(), c.text) {
				t.Fatalf("got %+v with the obstacle %v", d, d.Obstacle)
			}
			if d.Obstacle.Remedy == "" || strings.Contains(d.Obstacle.String(), "quorum") {
				t.Errorf("the remedy is missing, or advises the harmful policy: %s", d.Obstacle)
			}
			name(all, Quorum)
			if d := Decide(all); d.Fences != c.isOfInstance {
				t.Errorf("once the instances name quorum, got %+v with the obstacle %v", d, d.Obstacle)
			}
		})
	}
}

func TestClustersThatFence(t *testing.T) {
	for title, change := range map[string]func([]Member){
		"three routers":            func([]Member) {},
		"a pair with a witness":    func(m []Member) { witness(&m[2]); m[0].Size = 2; m[2].OnlyPath = "wg0" },
		"a pair and an idle voter": func(m []Member) { m[2].Instances = nil },
		"a raised size":            func(m []Member) { m[0].Size, m[2].Size = 2, 3 },
		"two paths":                func(m []Member) { m[0].OnlyPath = "" },
		"a path beside the address": func(m []Member) {
			m[0].Instances[0].Interfaces, m[0].Instances[0].Devs = []string{"eth1", "eth0"}, []string{"eth0"}
		},
		"a second LAN":                   secondLAN,
		"a second LAN and a witness":     func(m []Member) { secondLAN(m); witness(&m[2]); m[2].OnLAN = nil },
		"an address on lo or a new VMAC": func(m []Member) { m[0].Instances[0].Devs = []string{"lo"} },
		"a VLAN on the cluster's port":   func(m []Member) { m[0].Instances[0].Devs = []string{"v5"} },
		"a subnet for the interface": func(m []Member) {
			m[0].Instances[0].Interfaces, m[0].Own = []string{"10.0.0.0/24"}, map[netip.Addr]string{gateway: "eth0"}
		},
		"a routed node":            func(m []Member) { m[0].Gateways = map[string][]netip.Addr{"lb3": {gateway}} },
		"one path of two is a VIP": func(m []Member) { m[0].Gateways = map[string][]netip.Addr{"lb3": {vip, gateway}} },
		"the most addresses":       func(m []Member) { withAddresses(m, MaxAddresses) },
		"a link-local address on two LANs": func(m []Member) {
			local := netip.MustParseAddr("fe80::1")
			m[0].Instances = append(m[0].Instances, instance("VI_a", local), instance("VI_b", local))
		},
		"an exempt owner": func(m []Member) {
			m[0].Instances = append(m[0].Instances, Instance{Name: "VI_2", Addresses: []netip.Addr{other}, IsOwner: true, Policy: Availability})
		},
	} {
		all := trio()
		change(all)
		if d := Decide(all); !d.Fences || d.Obstacle != nil {
			t.Errorf("%s: got %+v with the obstacle %v", title, d, d.Obstacle)
		}
	}
}

func TestNothingToFence(t *testing.T) {
	declined := trio()
	name(declined, Availability)
	for _, all := range [][]Member{declined, {{Name: "lb1", NotReady: "it has just started"}, {Name: "lb2"}, {Name: "lb3"}}} {
		if d := Decide(all); d != (Decision{}) {
			t.Errorf("got %+v", d)
		}
	}
}

func TestPushAddsAnObstacle(t *testing.T) {
	for title, c := range obstacles {
		if c.kind.MayPass() {
			continue
		}
		t.Run(title, func(t *testing.T) {
			after, named := trio(), trio()
			c.change(after)
			c.change(named)
			name(named, Quorum)
			if o := Added(trio(), after); o == nil || o.Kind != c.kind {
				t.Errorf("got %v", o)
			}
			if o := Added(after, after); o != nil {
				t.Errorf("an existing obstacle counts: %v", o)
			}
			if o := Added(trio(), named); c.isOfInstance && o != nil {
				t.Errorf("an instance that names its policy counts: %v", o)
			}
			if o := Added(named, after); c.kind != MixedPolicies && o != nil {
				t.Errorf("deleting the line quorum counts: %v", o)
			}
		})
	}
}

func TestObstaclesUnderTheFence(t *testing.T) {
	if o := Standing(trio()); o != nil {
		t.Errorf("got %v", o)
	}
	for title, c := range obstacles {
		all := trio()
		c.change(all)
		isReported := c.kind == SilentLAN || (!c.kind.MayPass() && c.kind != StatedPair)
		if o := Standing(all); (o != nil) != isReported || (o != nil && o.Kind != c.kind) {
			t.Errorf("%s: got %v", title, o)
		}
	}
}

func TestUnreachableMemberHidesNoObstacleOfAnother(t *testing.T) {
	all := trio()
	secondLAN(all)
	all[2] = Member{Name: "lb3", IsUnreachable: true}
	if o := Standing(all); o != nil {
		t.Errorf("the absence is an obstacle: %v", o)
	}
	all = append(all, Member{Name: "lb4", Instances: []Instance{instance("VI_b", gateway)}})
	if o := Standing(all); o == nil || o.Kind != Minority {
		t.Errorf("got %v", o)
	}
}

// No ping can have crossed a LAN before it has an instance.
func TestPushMayAddALAN(t *testing.T) {
	after := trio()
	secondLAN(after)
	for n := range after {
		after[n].OnLAN = nil
	}
	if o := Added(trio(), after); o != nil {
		t.Errorf("got %v", o)
	}
}

func TestLimitIsThatOfTheVoters(t *testing.T) {
	if MaxAddresses != lease.MaxAddresses {
		t.Errorf("the voters promise %d addresses", lease.MaxAddresses)
	}
}
