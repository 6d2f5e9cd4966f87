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
