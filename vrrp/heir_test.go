package vrrp_test

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// When all routers change to another VRID at once, the previous master becomes Active again after
// its Skew_Time, and the others wait for the full timer.
func TestHeirOfAnActiveInstanceWaitsOnlyForItsSkewTime(t *testing.T) {
	for _, c := range []struct {
		name         string
		heir, active bool
		want         time.Duration
	}{
		{"VI", true, true, skew100},
		{"VI", true, false, down100},
		{"VI", false, true, down100},
		{"other", true, true, down100},
	} {
		s := newSingle(t, nil)
		if c.active {
			s.run(down100)
		}
		next := instance(c.name, 52, 100, ownAddress)
		next.Version, next.Heir = 3, c.heir
		s.n.cfg.Instances = []vrrp.InstanceConfig{next}
		if err := s.n.commit(); err != nil {
			t.Fatal(err)
		}
		if s.run(c.want - time.Millisecond); s.n.view(c.name).State != vrrp.Backup {
			t.Errorf("%+v: it is %s too soon", c, s.n.view(c.name).State)
		}
		if s.run(time.Millisecond); s.n.view(c.name).State != vrrp.Active {
			t.Errorf("%+v: it is %s when its timer has expired", c, s.n.view(c.name).State)
		}
	}
}

// Addresses that stay on a node are not offered to others. Only an instance with an heir reports
// them as inherited when it is removed.
func TestRemovedInstanceReportsItsHeir(t *testing.T) {
	for _, heir := range []bool{true, false} {
		s := newSingle(t, nil)
		s.run(down100)
		next := instance("VI", 52, 100, ownAddress)
		next.Version, next.Heir = 3, heir
		s.n.cfg.Instances = []vrrp.InstanceConfig{next}
		plan, err := s.n.router.Prepare(s.n.cfg)
		if err != nil {
			t.Fatal(err)
		}
		ended := false
		for _, a := range s.n.router.Commit(s.n.lan.now, plan) {
			if c, is := a.(*vrrp.StateChanged); is && c.From == vrrp.Active {
				ended = true
				if c.Inherited != heir {
					t.Errorf("with heir %v: inherited %v", heir, c.Inherited)
				}
			}
		}
		if !ended {
			t.Error("the previous instance does not leave the Active state")
		}
	}
}
