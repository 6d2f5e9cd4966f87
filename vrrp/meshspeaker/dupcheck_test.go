package meshspeaker

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// A host with two interfaces on one LAN replies on each for the addresses of both, which is not a
// duplicate. A virtual MAC may belong to another host, even if this host has an interface with it.
func TestReplyFromTheOwnKernelIsNotADuplicate(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.100")
	own, virtual, other := [6]byte{2, 0, 0, 0, 0, 2}, [6]byte{0, 0, 0x5e, 0, 1, 51}, [6]byte{2, 0, 0, 0, 0, 9}
	for _, c := range []struct {
		mac  [6]byte
		seen bool
	}{{own, false}, {virtual, true}, {other, true}} {
		s := &Speaker{links: map[string]speaker.Link{"eth0": {MAC: [6]byte{2, 0, 0, 0, 0, 1}}, "eth1": {MAC: own}, "vrrp.51": {MAC: virtual}}}
		in := &instance{Instance: &speaker.Instance{}, settings: &Settings{Own: []OwnAddress{{"eth0", vip}}}}
		in.dup.next, in.dup.hosts = 1, nil
		s.dupCheckReply(0, in, &NeighbourPacket{Dev: "eth0", Address: vip, MAC: c.mac})
		if got := len(in.dup.found) > 0; got != c.seen {
			t.Errorf("an answer of %x counts: %v", c.mac, got)
		}
	}
}

// An instance waits for the duplicate check of another member of its group, and a reload removes
// the waiting instance meanwhile.
func TestDupCheckOutlivesARemovedWaiter(t *testing.T) {
	s := start(t, &recorder{}, 100, 2, func(*vrrp.InstanceConfig, *Settings) {})
	checking, waiter := s.lookup(0), s.lookup(1)
	checking.dup.waiters = []*instance{waiter}
	cfg, inst := checking.Config, *checking.settings
	plan, err := s.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{cfg}}, []*Settings{&inst})
	if err != nil {
		t.Fatal(err)
	}
	s.Commit(plan)
	if s.lookup(0) != checking || s.lookup(1) != nil {
		t.Fatal("the reload did not remove exactly the second instance")
	}
	waiter.veto = veto.New(veto.Config{Members: []veto.NodeID{{2}}, Interval: time.Second, DownAdverts: 3})
	waiter.veto.Step(s.loop.Now(), &veto.Self{State: vrrp.Backup, Priority: 100})
	s.applyDupCheck(s.loop.Now(), checking)
	if waiter.deadline != 0 {
		t.Error("the takeover of a removed instance continues")
	}
}

// besideForeignRouter returns an instance with three addresses whose VRID a foreign router uses.
func besideForeignRouter(t *testing.T) (*Speaker, *instance) {
	t.Helper()
	s := start(t, &recorder{}, 100, 1, func(_ *vrrp.InstanceConfig, i *Settings) {
		i.Own = []OwnAddress{{"lo", vip}, {"lo", vip.Next()}, {"lo", vip.Next().Next()}}
	})
	in := s.lookup(0)
	in.foreign = []foreignRouter{{ForeignRouter: ForeignRouter{Source: foreignHost.address}}}
	return s, in
}

var (
	foreignHost = host{netip.MustParseAddr("10.0.0.9"), [6]byte{2, 0, 0, 0, 0, 9}}
	peerHost    = host{other, [6]byte{2, 0, 0, 0, 0, 2}}
)

// endDupCheck ends a check that has sent one probe, to which a host has replied.
func endDupCheck(s *Speaker, in *instance, address netip.Addr, by host) {
	now, c := s.loop.Now(), &in.dup
	c.next, c.left, c.probes = now, 0, 1
	c.hosts, c.found = []host{by}, []NeighbourPacket{{Dev: "lo", Address: address, MAC: by.mac}}
	s.dupCheckDue(now, in)
}

// Two clusters may take their shared address at the same moment, after both have found it free.
func TestTakeoverRestartsTheFastDupChecks(t *testing.T) {
	s, in := besideForeignRouter(t)
	now := s.loop.Now()
	in.dup.ended, in.dup.probed = now, 100
	s.Inject(&vrrp.Takeover{Instance: in.ID})
	if in.State != vrrp.Active || !in.isDupCheckDue(now.Add(dupFastInterval)) {
		t.Errorf("in state %v, the next check is not a fast one", in.State)
	}
}

// A peer's reply ends a check after one probe, which says nothing about the other addresses.
func TestPeersRepliesDoNotUseUpTheFastDupChecks(t *testing.T) {
	s, in := besideForeignRouter(t)
	for range dupFastChecks {
		endDupCheck(s, in, vip, peerHost)
	}
	if !in.isDupCheckDue(in.dup.ended.Add(dupFastInterval)) {
		t.Error("the next check is not a fast one")
	}
}

func TestDupCheckFocusesOnTheForeignRoutersAddress(t *testing.T) {
	s, in := besideForeignRouter(t)
	announced, shared := in.settings.Own[0], in.settings.Own[2]
	in.dup.focus = announced
	endDupCheck(s, in, announced.Addr, peerHost)
	if in.dup.focus != (OwnAddress{}) {
		t.Errorf("the next check starts with %v again, which a peer has", in.dup.focus)
	}
	in.dup.focus = announced
	endDupCheck(s, in, shared.Addr, foreignHost)
	if in.dup.focus != shared {
		t.Errorf("the next check starts with %v, not with the shared address", in.dup.focus)
	}
}

// The foreign router may have any one of the addresses.
func TestShortDupCheckAllowsNoTakeover(t *testing.T) {
	s, in := besideForeignRouter(t)
	endDupCheck(s, in, vip, peerHost)
	if in.dup.allowsTakeover(s.loop.Now()) {
		t.Error("one probe of three addresses allows a takeover")
	}
}
