package cloud

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// lb3 has the address and the lowest priority. The API dies, lb3 forgets everything, and this node takes over.
func TestAStrandedHolderYieldsToTheLastLocation(t *testing.T) {
	for name, c := range map[string]struct {
		change           func(*node, *Service)
		yields, isServed bool
	}{
		"it is healthy": {yields: true},
		"after a reload": {yields: true, change: func(_ *node, s *Service) {
			i := s.units[0].parts[0].Instance
			i.Priority++
			s.Apply("lb1", []Instance{i})
		}},
		"it is in FAULT":  {change: func(n *node, _ *Service) { n.editMember(1, func(i *mesh.Instance) { i.State = "FAULT" }) }},
		"its check fails": {change: func(n *node, _ *Service) { n.editMember(1, func(i *mesh.Instance) { i.CheckFails = true }) }},
		"it has died":     {change: func(n *node, _ *Service) { n.change(func() { n.dead = []string{"lb3"} }) }},
		"it is in maintenance": {change: func(n *node, _ *Service) {
			n.change(func() {
				n.members = slices.Clone(n.members)
				n.members[1].Digest.Wire.Maintenance = &mesh.Maintenance{}
			})
		}},
		"clients arrive here": {isServed: true, change: func(n *node, _ *Service) { n.change(func() { n.hasClients = true }) }},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			n, s := single(t, &faultyProvider{}, func(*Instance) {})
			n.change(func() { n.locatedAt = "lb3" })
			n.editMember(1, func(i *mesh.Instance) { i.State = "MASTER" })
			time.Sleep(2 * surveyInterval)
			n.change(func() {
				n.locatedAt = ""
				n.refuse = &provider.Error{Kind: provider.Unreached}
				n.blind = n.refuse
			})
			n.editMember(1, func(i *mesh.Instance) { i.State = "BACKUP" })
			if c.change != nil {
				c.change(n, s)
			}
			n.hold("MASTER", 0)
			time.Sleep(6 * time.Second)
			if s.IsUnconfirmed("out") == c.isServed {
				t.Errorf("unconfirmed: %t", c.isServed)
			}
			if places := s.Report("out").Places; c.yields && (len(places) == 0 || places[0].At != "lb3") {
				t.Errorf("the report lacks the last known location: %+v", places)
			}
			n.mu.Lock()
			defer n.mu.Unlock()
			if hasResigned := len(n.resigns) > 0; hasResigned != c.yields || slices.Contains(n.nominees, "lb3") != c.yields {
				t.Errorf("it has resigned %q in favour of %q", n.resigns, n.nominees)
			}
		})
	}
}

func TestAMembersUnknownMoveOutdatesTheLocation(t *testing.T) {
	for doubtAge, want := range map[time.Duration]bool{0: false, time.Second: true} {
		virtual.Run(t, doubtAge.String(), func(t *testing.T) {
			n, s := single(t, &faultyProvider{}, func(*Instance) {})
			n.change(func() {
				n.refuse = &provider.Error{Kind: provider.Unreached}
				n.blind = n.refuse
			})
			time.Sleep(10 * time.Second)
			s.mu.Lock()
			sent := location{Instance: "out", Node: "lb1", Age: 5 * time.Second, DoubtAge: doubtAge}
			s.adopt([]location{sent}, s.now())
			relayed := s.locations(s.units...)
			s.mu.Unlock()
			if len(relayed) != 1 || relayed[0] != sent {
				t.Errorf("the node relays %+v, want %+v", relayed, sent)
			}
			n.hold("MASTER", 0)
			time.Sleep(2 * time.Second)
			if s.IsUnconfirmed("out") != want {
				t.Errorf("unconfirmed: %t", !want)
			}
		})
	}
}

// A backup is in another state, or absent, for 3 s of a minute.
func TestOnlyAPossibleHolderCausesExtraReads(t *testing.T) {
	for state, want := range map[string]struct{ rechecks, polls int }{"FAULT": {}, "left": {}, "silent": {polls: 3}, "MASTER": {rechecks: 2}} {
		u := newUnit([]Instance{{}}, func(*Instance) *backend { return &backend{} })
		rechecks, polls := 0, 0
		for second := range 60 {
			i := mesh.Instance{State: "BACKUP", Since: time.Unix(int64(min(second/3, 2)), 0)}
			if second/3 == 1 {
				i.State = state
			}
			nodes := []mesh.Node{{Name: "lb2", Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{i}}}}
			var left []string
			switch i.State {
			case "left":
				nodes, left = nil, []string{"lb2"}
			case "silent":
				nodes = nil
			}
			if u.learn(nodes) {
				rechecks++
			}
			if u.hear(time.Duration(second)*time.Second, nodes, left) {
				polls++
			}
		}
		if rechecks != want.rechecks || polls != want.polls {
			t.Errorf("%s: %d rechecks, and fast polls for %d s", state, rechecks, polls)
		}
	}
}
