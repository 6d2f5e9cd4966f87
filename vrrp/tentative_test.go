package vrrp_test

import (
	"testing"

	"github.com/keepmesh/keepmesh/vrrp"
)

// If one member of a sync group cannot tell whether another node holds, the whole group is
// tentative. Otherwise a second member that won against that node would take the whole group from
// it.
func TestTentativeAppliesToTheWholeGroup(t *testing.T) {
	s := newSingle(t, nil)
	second := instance("VI_2", 52, 120, ownAddress)
	s.n.cfg.Instances = append(s.n.cfg.Instances, second)
	s.n.cfg.Groups = []vrrp.GroupConfig{{Name: "G", Members: []string{"VI", "VI_2"}}}
	if err := s.n.commit(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		on   bool
		want [2]uint8
	}{{true, [2]uint8{1, 1}}, {false, [2]uint8{100, 120}}} {
		s.n.step(&vrrp.Tentative{On: c.on})
		if got := [2]uint8{s.n.view("VI").Effective, s.n.view("VI_2").Effective}; got != c.want {
			t.Errorf("on %t: priorities %v, want %v", c.on, got, c.want)
		}
	}
}
