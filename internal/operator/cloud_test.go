package operator

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

var errTargetRefused = errors.New("the provider refuses that node")

func TestAFailoverWithoutATargetTriesTheNextNode(t *testing.T) {
	for to, want := range map[string]string{"": "lb3 MASTER", "lb2": "lb1 MASTER"} {
		play(t, []int{200, 150, 100}, func(w *world) {
			calls := 0
			w.change(func() {
				w.cloud = func() error {
					if calls++; calls == 1 {
						return errTargetRefused
					}
					return nil
				}
			})
			lb1 := w.node("lb1")
			plan, _ := lb1.failover(client.Failover{To: to, DryRun: true})
			out, err := lb1.failover(client.Failover{To: "lb2", Plan: plan.ID})
			if w.calm(); (err == nil) != (to == "") || !strings.Contains(w.summary(), want) {
				t.Errorf("to %q: %+v, %v; %s", to, out, err, w.summary())
			}
		})
	}
}

func TestASuccessorThatDiesEndsTheFailoverSoon(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		w.change(func() {
			w.cloud = func() error {
				w.change(func() { w.node("lb2").off = true })
				return nil
			}
		})
		began := time.Now() // simulated time
		_, err := w.node("lb1").failover(client.Failover{To: "lb2"})
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "lb2 became unreachable") || took > 40*time.Second {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

func TestABackupThatHadToTakeOverKeepsItsPriority(t *testing.T) {
	play(t, []int{200, 150}, func(w *world) {
		w.change(func() { w.cloud = func() error { return nil } })
		n := w.node("lb2")
		n.op.setAside(&asideOrder{Instances: []string{"VI_1"}, To: "lb3", For: time.Minute}, true)
		snap, _ := n.last()
		i := snap.Instances[0]
		for state, lowered := range map[string]bool{"BACKUP": true, "MASTER": false} {
			i.State = state
			if got := n.op.standsAside(&i, w.clock()); got.Leaves() != lowered {
				t.Errorf("as %s: %+v", state, got)
			}
		}
	})
}

func TestAForcedPlanNeedsNoProvider(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		w.change(func() { w.cloud = func() error { return errors.New("the API is down") } })
		lb2 := w.node("lb2")
		plan, _ := lb2.failover(client.Failover{To: "lb3", Force: true, DryRun: true})
		_, err := lb2.failover(client.Failover{Plan: plan.ID})
		if w.calm(); err != nil || !strings.Contains(w.summary(), "lb3 MASTER") {
			t.Errorf("%v; %s", err, w.summary())
		}
	})
}

func TestRaiseEndsByItself(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		op := w.node("lb1").op
		err := Raiser{Host: op.host, Node: op.name}.Raise(w.t.Context(), "lb3", []string{"VI_1"})
		if _, holds := w.node("lb3").op.Now(); err != nil || len(holds) != 1 || holds[0].Amount != 154 {
			t.Errorf("%+v, %v", holds, err)
		}
		time.Sleep(raiseTime + time.Second)
		if _, holds := w.node("lb3").op.Now(); len(holds) > 0 {
			t.Errorf("later: %+v", holds)
		}
	})
}
