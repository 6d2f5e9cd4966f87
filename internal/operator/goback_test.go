package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/lan"
)

// plannedMoves each move the address from its holder to lb2, if that is the best backup.
var plannedMoves = map[string]func(w *world, holder string, force bool) error{
	"failover": func(w *world, _ string, force bool) error {
		_, err := w.node("lb3").failover(client.Failover{To: "lb2", Force: force})
		return err
	},
	"maintenance": func(w *world, holder string, force bool) error {
		_, err := w.node("lb3").op.orderMaintenance(w.t.Context(), &client.Maintenance{Node: holder, On: true, Force: force})
		return err
	},
}

func TestMoveToASilentHolderGoesBack(t *testing.T) {
	for name, move := range plannedMoves {
		for _, nopreempt := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				play(t, []int{200, 150, 100}, func(w *world) {
					w.change(func() {
						w.verifies, w.node("lb2").filtered = true, true
						for _, n := range w.nodes {
							n.nopreempt = nopreempt
						}
					})
					err := move(w, "lb1", false)
					if !wentBack(err) || !strings.Contains(err.Error(), "at its new holder lb2") || !strings.Contains(err.Error(), "was undone") {
						t.Errorf("nopreempt %t: %v", nopreempt, err)
					}
					const want = "lb1 MASTER 200, lb2 BACKUP 150, lb3 BACKUP 100"
					if got := w.summary(); got != want {
						t.Errorf("nopreempt %t, at once: %s", nopreempt, got)
					}
					w.calm()
					if got := w.summary(); got != want {
						t.Errorf("nopreempt %t, later: %s", nopreempt, got)
					}
				})
			})
		}
	}
}

func TestGoingBackRestoresAnEarlierHold(t *testing.T) {
	for name, move := range plannedMoves {
		t.Run(name, func(t *testing.T) {
			play(t, []int{100, 200, 50}, func(w *world) {
				w.change(func() { w.verifies = true })
				w.calm()
				earlier, err := w.node("lb1").failover(client.Failover{To: "lb3"})
				if err != nil {
					w.t.Fatal(err)
				}
				w.calm()
				w.change(func() { w.node("lb2").filtered = true })
				if err := move(w, "lb3", false); !wentBack(err) {
					t.Error(err)
				}
				w.calm()
				if got := w.summary(); got != "lb1 BACKUP 100, lb2 BACKUP 200, lb3 MASTER 201 held" {
					w.t.Fatal(got)
				}
				if _, holds := w.node("lb3").op.Now(); holds[0].Until.Sub(earlier.Until).Abs() > time.Second {
					t.Errorf("the hold ends at %s instead of %s", holds[0].Until, earlier.Until)
				}
			})
		})
	}
}

func TestSilentMoveStays(t *testing.T) {
	for reason, c := range map[string]struct {
		force bool
		setUp func(w *world)
	}{
		"it is forced":                {true, func(w *world) { w.verifies, w.node("lb2").filtered = true, true }},
		"it was never verified":       {false, func(w *world) { w.node("lb2").filtered = true }},
		"only the old holder is deaf": {false, func(w *world) { w.verifies, w.node("lb1").deaf = true, true }},
	} {
		for name, move := range plannedMoves {
			t.Run(reason+"/"+name, func(t *testing.T) {
				play(t, []int{200, 150, 100}, func(w *world) {
					w.change(func() { c.setUp(w) })
					err := move(w, "lb1", c.force)
					w.calm()
					if got := w.summary(); err != nil || !strings.Contains(got, "lb2 MASTER") {
						t.Errorf("%v: %s", err, got)
					}
				})
			})
		}
	}
}

func TestDrillFailsAtASilentSuccessor(t *testing.T) {
	for _, isFiltered := range []bool{false, true} {
		play(t, []int{200, 150}, func(w *world) {
			w.change(func() {
				w.verifies, w.node("lb2").filtered = true, isFiltered
				w.node("lb1").nopreempt = true
			})
			_, err := w.node("lb2").op.drill(w.t.Context(), &client.Drill{What: "VI_1", Way: client.Frozen, By: "root"})
			if wentBack(err) != isFiltered || (err == nil) == isFiltered {
				t.Errorf("filtered %t: %v", isFiltered, err)
			}
			if got := w.summary(); isFiltered && got != "lb1 MASTER 200, lb2 BACKUP 150" {
				t.Error(got)
			}
		})
	}
}

func TestRepeatedMoveGoesBackAgain(t *testing.T) {
	for name, move := range plannedMoves {
		play(t, []int{200, 150, 100}, func(w *world) {
			w.change(func() { w.verifies, w.verifyTime, w.node("lb2").filtered = true, 2*time.Second, true })
			for attempt := range 2 {
				if err := move(w, "lb1", false); !wentBack(err) {
					t.Errorf("%s, attempt %d: %v", name, attempt, err)
				}
			}
		})
	}
}

func TestMoveGoesBackForASecondAddress(t *testing.T) {
	for name, move := range plannedMoves {
		play(t, []int{200, 150, 100}, func(w *world) {
			w.change(func() { w.verifies, w.second = true, "10.0.0.101" })
			if err := move(w, "lb1", false); !wentBack(err) || !strings.Contains(err.Error(), "10.0.0.101 (VI_1) does not reply") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// The successor's dead port has ended the verification before the move.
func TestUnverifiedMoveGoesBackOnASharedLAN(t *testing.T) {
	for name, move := range plannedMoves {
		play(t, []int{200, 150, 100}, func(w *world) {
			w.change(func() {
				w.node("lb2").filtered, w.node("lb2").deaf = true, true
				w.node("lb1").op.set.IsShared = func(lan.LAN) bool { return true }
			})
			for attempt := range 2 {
				if err := move(w, "lb1", false); !wentBack(err) {
					t.Errorf("%s, attempt %d: %v", name, attempt, err)
				}
			}
		})
	}
}
