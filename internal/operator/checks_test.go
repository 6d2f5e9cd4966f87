package operator

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/vrrp"
)

var (
	webCheck  = vrrp.Track{ID: "script:web", Weight: 20}
	diskCheck = vrrp.Track{ID: "script:disk", Weight: -20}
)

func (s *scenario) wantHolder(want *node) {
	s.t.Helper()
	if s.settle() != want {
		s.violated(want.name + " is not the holder")
	}
}

func TestForceAcceptsOnlyTheCurrentFailures(t *testing.T) {
	for name, move := range map[string]func(*node) (any, error){
		"failover":    func(n *node) (any, error) { return n.failover(client.Failover{To: "lb2", Force: true}) },
		"maintenance": func(n *node) (any, error) { return n.maintenance(client.Maintenance{On: true, Force: true}) },
	} {
		play(t, []int{101, 100}, func(w *world) {
			s := newScenario(w, webCheck, diskCheck)
			s.log("%s", name)
			s.setFailing(0b01, w.nodes[1])
			if _, err := move(w.nodes[0]); err != nil {
				w.t.Fatal(err)
			}
			s.wantHolder(w.nodes[1])
			s.setFailing(0b11, w.nodes[1])
			s.wantHolder(w.nodes[0])
		})
	}
}

func TestNodeInMaintenanceTakesOverOnlyIfItIsHealthier(t *testing.T) {
	play(t, []int{150, 100}, func(w *world) {
		s := newScenario(w, webCheck, diskCheck)
		lb1, lb2 := w.nodes[0], w.nodes[1]
		if _, err := lb1.maintenance(client.Maintenance{On: true}); err != nil {
			w.t.Fatal(err)
		}
		s.setFailing(0b01, lb1)
		s.setFailing(0b10, lb2)
		s.wantHolder(lb2)
		s.setFailing(0, lb1)
		s.wantHolder(lb1)
		s.setFailing(0, lb2)
		s.wantHolder(lb2)
	})
}

func TestHoldDoesNotReplaceTheBonusOfAFile(t *testing.T) {
	play(t, []int{101, 100}, func(w *world) {
		s := newScenario(w)
		for _, n := range w.nodes {
			w.change(func() { n.trackers = []vrrp.Contribution{{ID: "file:score", State: vrrp.Up, Value: true, Amount: 20}} })
		}
		if _, err := w.nodes[0].failover(client.Failover{}); err != nil {
			w.t.Fatal(err)
		}
		s.wantHolder(w.nodes[1])
		w.change(func() { w.nodes[1].trackers = nil })
		s.wantHolder(w.nodes[0])
	})
}

func TestOwnersMaintenanceSaysThatItIsStrict(t *testing.T) {
	play(t, []int{255, 100}, func(w *world) {
		if out, err := w.nodes[0].maintenance(client.Maintenance{On: true}); err != nil || !strings.Contains(out.Note, "strict") {
			t.Errorf("%+v, %v", out, err)
		}
	})
}

func TestBonusMakesNoAddressOwner(t *testing.T) {
	play(t, []int{250, 100}, func(w *world) {
		newScenario(w, webCheck)
		if _, err := w.nodes[0].failover(client.Failover{}); err != nil {
			t.Error(err)
		}
	})
}
