package push

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// A node probes an address on the interface where the reply can arrive.
func TestProbeInterfaceOfAnAddress(t *testing.T) {
	snap := ipc.Snapshot{Links: []ipc.LinkStatus{
		{Name: "eth0", Addrs: []string{"10.0.0.2/24", "fd00::2/64", "fe80::2/64"}},
		{Name: "eth1", Addrs: []string{"10.0.1.2/24", "fd01::2/64", "fe80::12/64"}},
		{Name: "vrrp.51", Addrs: []string{"fe80::33/64"}},
	}}
	plain := ipc.InstanceStatus{Interface: "eth0", Source: "10.0.0.2"}
	virtual := ipc.InstanceStatus{Interface: "vrrp.51", Source: "10.0.0.2"}
	for _, c := range []struct {
		name    string
		of      ipc.InstanceStatus
		address string
		want    string
	}{
		{"plain", plain, "10.0.0.100", "eth0"},
		{"behind a virtual interface, which has the holder's hardware address", virtual, "10.0.0.100", "eth0"},
		{"the same by IPv6", virtual, "fd00::100", "eth0"},
		{"link-local", virtual, "fe80::100", "eth0"},
		{"on another interface", plain, "fd01::100", "eth1"},
		{"outside all subnets: the holder still replies to ARP", plain, "192.0.2.1", "eth0"},
		{"outside all subnets: no reply to neighbour discovery", plain, "2001:db8::1", ""},
	} {
		if got := lanOf(&snap, &c.of, netip.MustParseAddr(c.address)); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// A node without power is silent for each of its instances, which have one source address.
func TestSilenceIsPerAddress(t *testing.T) {
	var asked configReach
	asked.add("VI_1", "10.0.0.3")
	asked.add("VI_2", "10.0.0.3")
	asked.add("VI_2", "10.0.0.4")
	answer := configReach{Addresses: asked.Addresses[1:2]}
	for _, a := range asked.Addresses {
		if there, want := answer.isThere(a), a.VIP == "10.0.0.4/32"; there != want {
			t.Errorf("%+v is there: %v", a, there)
		}
	}
}

// segment is a LAN on which some hosts reply for some addresses.
type segment struct {
	hosts   map[netip.Addr][]netif.MAC
	sources []netip.Addr // of the probes
	probes  []netip.Addr
	read    int
}

func (s *segment) Close() error { return nil }

func (s *segment) ProbeFrom(source, target netip.Addr) error {
	s.sources, s.probes = append(s.sources, source), append(s.probes, target)
	return nil
}

func (s *segment) Drain(f func(netif.Seen)) error {
	for ; s.read < len(s.probes); s.read++ {
		for _, mac := range s.hosts[s.probes[s.read]] {
			f(netif.Seen{Sender: s.probes[s.read], MAC: mac, IsReply: true, ToMe: true})
		}
	}
	return nil
}

func address(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }

// sampling returns a node on a LAN where count floating addresses reply, and a request for them.
func sampling(count int) (*reachProber, *segment, *configReach) {
	wire, q := &segment{hosts: map[netip.Addr][]netif.MAC{}}, &configReach{}
	for n := range count {
		wire.hosts[address(100+n)] = []netif.MAC{{2, 5: 1}}
		q.Addresses = append(q.Addresses, configAddress{Instance: "VI_1", VIP: address(100+n).String() + "/24", Floating: true})
	}
	last := func() ipc.Snapshot {
		return ipc.Snapshot{
			Links:     []ipc.LinkStatus{{Name: "eth0", Addrs: []string{"10.0.0.2/24"}}},
			Instances: []ipc.InstanceStatus{{Name: "VI_1", Interface: "eth0", Source: "10.0.0.2"}},
		}
	}
	client := lan.NewClient(func(string, bool) (lan.Socket, error) { return wire, nil }, last, nil)
	return &reachProber{last: last, probes: client, view: func() mesh.View { return mesh.View{} }}, wire, q
}

func TestPushSamplesAddressesAndFollowsUpASilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, wire, q := sampling(30)
		delete(wire.hosts, address(101))
		c.reach(t.Context(), q)
		for miss := 1; miss <= reachMisses; miss++ {
			got := c.reach(t.Context(), q)
			if silent := miss == reachMisses; len(got.Addresses) != 1 && silent || len(got.Pending) != 1 && !silent || len(got.Addresses)+len(got.Pending) != 1 {
				t.Errorf("after %d misses: %+v", miss, got)
			}
		}
		if want := []netip.Addr{address(100), address(101), address(101), address(101)}; !slices.Equal(wire.probes, want) {
			t.Errorf("probed %v", wire.probes)
		}
		q.Baseline = true
		if got := c.reach(t.Context(), q); len(got.Unprobed) != 30-2-baselineProbes || len(got.Addresses) != 1 {
			t.Errorf("the baseline has %d unprobed and %d silent addresses", len(got.Unprobed), len(got.Addresses))
		}
	})
}

func TestContestedInstanceIsSampledFirst(t *testing.T) {
	c, _, _ := sampling(0)
	holder, outsider := ipc.Heard{Source: "10.0.0.1", Priority: 150}, ipc.Heard{Source: "10.0.0.9", Priority: 40}
	var list []sample
	for n, heard := range [][]ipc.Heard{{holder}, {holder, outsider}, {holder, {Source: "10.0.0.9", Priority: 40, AgeMS: 9000}}} {
		list = append(list, sample{Addr: address(100 + n), contested: isContested(&ipc.InstanceStatus{Heard: heard, DownMS: 3600})})
	}
	if got := c.nextSample(list, false); got != &list[1] {
		t.Errorf("%v is probed first", got.Addr)
	}
}

func TestSilenceMeansNothingWhereNoProbeWasEverAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, wire, q := sampling(1)
		clear(wire.hosts)
		for range followUps {
			if got := c.reach(t.Context(), q); len(got.Addresses)+len(got.Pending) > 0 {
				t.Fatalf("%+v", got)
			}
		}
	})
}

// A holder detects duplicates of its addresses. A host's own address is never probed from 0.0.0.0.
func TestHolderDetectsDuplicateIPs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, wire, q := sampling(2)
		q.Own, q.Addresses = q.Addresses, nil
		delete(wire.hosts, address(100))
		c.reach(t.Context(), q)
		if got := c.reach(t.Context(), q); !slices.Equal(got.Twice, q.Own[1:]) || len(got.Addresses) > 0 {
			t.Errorf("%+v", got)
		}
		var card configReach
		c.addResult(&card, &sample{configAddress: q.Own[1], Dev: "eth0", Addr: address(101), Held: true}, false, []netif.MAC{{2, 5: 1}})
		if len(card.Twice) > 0 {
			t.Error("the reply of this host's second interface counts")
		}
		var host configReach
		host.add("VI_1", "10.0.0.3")
		if got := c.reach(t.Context(), &host); got.isThere(host.Addresses[0]) || !slices.Equal(wire.sources, []netip.Addr{{}, {}, address(2), address(2)}) {
			t.Errorf("%+v, probed from %v", got, wire.sources)
		}
	})
}

func TestProbeDuringAHandoverFindsNoDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, wire, q := sampling(1)
		members := make([]mesh.Node, 2)
		wire.hosts[address(100)] = []netif.MAC{{2, 5: 1}, {2, 5: 2}}
		for n, mac := range wire.hosts[address(100)] {
			members[n].Digest.Wire.MACs = []string{mac.String()}
		}
		c.view = func() mesh.View { return mesh.View{Nodes: members} }
		for probe := 1; probe <= handoverProbes; probe++ {
			if got, want := len(c.reach(t.Context(), q).Twice) > 0, probe == handoverProbes; got != want {
				t.Errorf("a duplicate after %d probes: got %v, want %v", probe, got, want)
			}
		}
	})
}
