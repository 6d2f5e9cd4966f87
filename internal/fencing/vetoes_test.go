package fencing

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// A reload removes nopreempt from an instance that holds with the lowest priority because it could
// not tell whether another node holds.
func TestReloadEndsATentativeTakeover(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, func(c *vrrp.InstanceConfig, _ *Settings) { c.AskPermit, c.NoPreempt = true, true })
	s.Availability.setTentativeByVeto(s.instances.lookup(0), true)
	s.Settle(s.loop.Now())
	if v, _ := s.Instance(0); v.Effective != 1 {
		t.Fatalf("got the priority %d before the reload, want 1", v.Effective)
	}
	cfg, inst := testInstance("A", 1, 100)
	cfg.AskPermit = true
	plan, err := s.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{cfg}}, []*Settings{&inst})
	if err != nil {
		t.Fatal(err)
	}
	s.Commit(plan)
	if v, _ := s.Instance(0); v.Effective != 100 {
		t.Errorf("the priority stays %d", v.Effective)
	}
}

// Refused adverts are not lost: the alarm names the reason, unless they are another router's.
func TestAlarmDistinguishesRefusedAdvertsFromLostOnes(t *testing.T) {
	a, b := freePorts(t)
	for from, want := range map[byte]string{0: "one-way VRRP loss", 1: "b refuses the adverts of c: " + packet.LengthWrong.String(), 2: "one-way VRRP loss"} {
		s := wired(t, &recorder{}, 1, 2, 100, ownIP, a, b)
		in := s.instances.lookup(0)
		in.Record(senders.Advert{Wire: vrrp.Mesh, Source: other, Node: veto.NodeID{2}, Priority: 150})
		switch from {
		case 1:
			s.Validate(in.Instance, &packet.Advert{}, &packet.Received{Source: other})
		case 2:
			s.Validate(in.Instance, &packet.Advert{}, &packet.Received{Source: other.Next()})
		}
		alarm := &veto.Alarm{Kind: veto.DirectionAlarm, Self: veto.NodeID{1}, Node: veto.NodeID{2}}
		if got := s.Vetoes.alarmText(in, alarm); !strings.HasPrefix(got, want) {
			t.Errorf("it says %q, want %q", got, want)
		}
		s.closePeerLink()
	}
}
