package fencing

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// clouded returns a speaker whose one instance uses only the peer link, on loopback. node and peer
// name the two ends.
func clouded(t *testing.T, k Host, node, peer byte, priority uint8, source netip.Addr, port, peerPort uint16) *Speaker {
	t.Helper()
	s := start(t, k, priority, 1, func(c *vrrp.InstanceConfig, i *Settings) {
		c.AskPermit, c.Source = true, source
		c.Trackers = []vrrp.Track{{ID: "mute:A"}, {ID: "mesh:A"}}
		i.UDP = true
	})
	open(t, s, node, peer, port, peerPort)
	return s
}

func open(t *testing.T, s *Speaker, node, peer byte, port, peerPort uint16) {
	t.Helper()
	local := netip.MustParseAddr("127.0.0.1")
	err := s.SetPeerLink(PeerLinkConfig{
		Self: [16]byte{node}, Boot: uint64(node), Binds: []netip.AddrPort{netip.AddrPortFrom(local, port)},
		Peers: []Member{{Node: [16]byte{peer}, Addrs: []netip.AddrPort{netip.AddrPortFrom(local, peerPort)}, Key: make([]byte, 32)}},
	})
	if err != nil {
		t.Fatal(err)
	}
}

func stateOf(s *Speaker) vrrp.State {
	v, _ := s.Instance(0)
	return v.State
}

// exchange has the speakers receive datagrams until ok returns true.
func exchange(t *testing.T, kind string, ok func() bool, all ...*Speaker) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); !ok(); {
		if time.Now().After(limit) {
			t.Fatalf("timed out waiting for: %s", kind)
		}
		for _, s := range all {
			s.link.Receive()
			s.Settle(speaker.Now())
		}
	}
}

func TestUDPInstanceWaitsUntilTheMembersHaveAnswered(t *testing.T) {
	a, b := freePorts(t)
	first := clouded(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	now := speaker.Now()
	first.Due(now)
	if got := stateOf(first); got != vrrp.Initialize {
		t.Fatalf("%s before anybody has answered", got)
	}
	second := clouded(t, &recorder{}, 2, 1, 100, other, b, a)
	first.Due(first.instances.lookup(0).join.next) // its earlier query reached no peer
	exchange(t, "an answer", func() bool { return stateOf(first) == vrrp.Backup }, first, second)
}

func TestUDPInstanceWithoutRepliesStartsAlone(t *testing.T) {
	a, b := freePorts(t)
	s := clouded(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	s.Due(s.instances.lookup(0).join.until)
	if got := stateOf(s); got != vrrp.Backup {
		t.Errorf("%s after its timeout", got)
	}
	// A reload or a change of the peers does not make it wait again.
	open(t, s, 1, 2, a, b)
	if s.instances.lookup(0).join.waiting {
		t.Error("it waits again")
	}
}

func TestUDPInstanceWithoutAPeerLinkIsInFault(t *testing.T) {
	a, b := freePorts(t)
	taken := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	defer taken.Close()
	s := start(t, &recorder{}, 100, 1, func(c *vrrp.InstanceConfig, i *Settings) {
		c.AskPermit, i.UDP = true, true
		c.Trackers = []vrrp.Track{{ID: "mute:A"}, {ID: "mesh:A"}}
	})
	err := s.SetPeerLink(PeerLinkConfig{Self: [16]byte{2}, Boot: 1, Binds: []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), a)}})
	if err == nil || stateOf(s) != vrrp.Fault {
		t.Errorf("%s with %v", stateOf(s), err)
	}
}

func TestUDPAdvertIsTheVRRPMessageAndIsChecked(t *testing.T) {
	a, b := freePorts(t)
	holder := clouded(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	backup := clouded(t, &recorder{}, 2, 1, 100, other, b, a)
	in := holder.instances.lookup(0)
	holder.Vetoes.joined(in)
	holder.Inject(&vrrp.Takeover{Instance: 0, Reason: "test"})
	exchange(t, "an advert", func() bool { return backup.Stats(0).AdvertsReceived == 1 }, backup)
	if got := holder.Stats(0); got.AdvertsSent != 1 || got.MeshSent == 0 {
		t.Errorf("the sender counts %+v", got)
	}
	v, _ := backup.Instance(0)
	if h := v.Heard[vrrp.LAN]; h.Source != ownIP || h.Priority != 150 || h.Interval != time.Second {
		t.Errorf("the Router heard %+v", h)
	}
	if h := backup.Senders(0); len(h) != 1 || h[0].Wire != vrrp.Mesh || h[0].Node != (veto.NodeID{1}) {
		t.Errorf("heard %+v", h)
	}
	// A sender with another configuration is refused, as on the LAN.
	cfg := in.Config
	cfg.AdvertInterval = 2 * time.Second
	plan, err := holder.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{cfg}}, []*Settings{in.settings})
	if err != nil {
		t.Fatal(err)
	}
	holder.Commit(plan)
	holder.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 150}})
	exchange(t, "a refusal", func() bool { return backup.Stats(0).IntervalErrors > 0 }, backup)
	if got := backup.Stats(0).AdvertsReceived; got != 1 {
		t.Errorf("%d adverts count as received", got)
	}
}

func TestUDPAdvertOfManyAddressesGoesInItsShortForm(t *testing.T) {
	a, b := freePorts(t)
	many := func(c *vrrp.InstanceConfig, i *Settings) {
		c.AskPermit, i.UDP = true, true
		for n := range 200 {
			i.VIPs = append(i.VIPs, netip.AddrFrom4([4]byte{10, 1, 0, byte(n)}))
		}
	}
	holder, backup := start(t, &recorder{}, 150, 1, many), start(t, &recorder{}, 100, 1, many)
	open(t, holder, 1, 2, a, b)
	open(t, backup, 2, 1, b, a)
	holder.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 150}})
	exchange(t, "an advert", func() bool { return backup.Stats(0).MeshReceived == 1 }, backup)
	if v, _ := backup.Instance(0); v.Heard[vrrp.LAN].Priority != 150 {
		t.Errorf("the Router heard %+v", v.Heard)
	}
}
