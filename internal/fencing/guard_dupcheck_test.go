package fencing

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// An instance waits for the duplicate check of another member of its group, and a reload removes
// the waiting instance meanwhile.
func TestDupCheckOutlivesARemovedWaiter(t *testing.T) {
	s := start(t, &recorder{}, 100, 2, func(*vrrp.InstanceConfig, *Settings) {})
	checking, waiter := s.instances.lookup(0), s.instances.lookup(1)
	cfg, inst := checking.Config, *checking.settings
	plan, err := s.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{cfg}}, []*Settings{&inst})
	if err != nil {
		t.Fatal(err)
	}
	s.Commit(plan)
	if s.instances.lookup(0) != checking || s.instances.lookup(1) != nil {
		t.Fatal("the reload did not remove exactly the second instance")
	}
	waiter.veto = veto.New(veto.Config{Members: []veto.NodeID{{2}}, Interval: time.Second, DownAdverts: 3})
	waiter.veto.Step(s.loop.Now(), &veto.Self{State: vrrp.Backup, Priority: 100})
	s.dupChecked(s.loop.Now(), checking, &lanprobe.DupChecked{Waiters: []*lanprobe.Instance{waiter.probes}})
	if waiter.deadline != 0 {
		t.Error("the takeover of a removed instance continues")
	}
}

// Two clusters may take their shared address at the same moment, after both have found it free.
func TestTakeoverRestartsTheFastDupChecks(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, func(_ *vrrp.InstanceConfig, i *Settings) { i.Own = []lanprobe.OwnAddress{{Dev: "lo", Addr: vip}} })
	onLAN(s, holderMAC, ownIP)
	in, now := s.instances.lookup(0), s.loop.Now()
	in.foreign = []foreignRouter{{Source: netip.MustParseAddr("10.0.0.9")}}
	for range 2 {
		s.Guard.checkDuplicates(now, in)
		now = endChecks(s)
	}
	if in.probes.IsDupCheckDue(now.Add(time.Second)) {
		t.Fatal("the checks have not slowed down")
	}
	s.Inject(&vrrp.Takeover{Instance: in.ID})
	if in.State != vrrp.Active || !in.probes.IsDupCheckDue(now.Add(time.Second)) {
		t.Errorf("in state %v, the next check is not a fast one", in.State)
	}
}
