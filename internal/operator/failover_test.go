package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

func (n *node) failover(want client.Failover) (client.Moved, error) {
	want.What, want.By = cmp.Or(want.What, "VI_1"), "root on "+n.name
	return n.op.failover(context.Background(), &want)
}

func TestNegativeDurationIsRejected(t *testing.T) {
	play(t, []int{200, 150}, func(w *world) {
		n := w.node("lb1")
		_, moved := n.failover(client.Failover{To: "lb2", Hold: -time.Minute})
		_, tended := n.op.maintain(context.Background(), &client.Maintenance{On: true, For: -time.Minute})
		for _, err := range []error{moved, tended} {
			if err == nil || !strings.Contains(err.Error(), "is -1m0s, which is negative;") {
				t.Errorf("%v", err)
			}
		}
		if got := w.summary(); got != "lb1 MASTER 200, lb2 BACKUP 150" {
			t.Error(got)
		}
	})
}

// A drill reads the status between its two moves, and a restart must not begin then.
func TestOperatorStaysBusyBetweenTheMovesOfADrill(t *testing.T) {
	play(t, []int{200, 150}, func(w *world) {
		n := w.node("lb1")
		if _, err := n.failover(client.Failover{To: "lb2"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if !n.op.Busy() {
			t.Error("a restart could begin a second after the first move")
		}
		time.Sleep(time.Second)
		if n.op.Busy() {
			t.Error("a restart still waits after 2 s")
		}
	})
}

func TestFailoverOverrideKeepsAddressUntilItExpires(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		out, err := w.node("lb2").failover(client.Failover{To: "lb3"})
		if err != nil || len(out.Done) != 1 || out.Done[0].To != "lb3" || out.Done[0].Problem != "" || out.Done[0].Reached.Before(out.Done[0].Released) {
			t.Fatalf("%+v, %v", out, err)
		}
		w.calm()
		if got := w.summary(); got != "lb1 BACKUP 200, lb2 BACKUP 150, lb3 MASTER 201 held" {
			t.Error(got)
		}
		if got := fmt.Sprint(w.node("lb3").events); got != "[operator VI_1 root on lb2 moves it here for 1 h]" {
			t.Error(got)
		}
		// The next failover cancels this one's override.
		if _, err := w.node("lb3").failover(client.Failover{To: "lb2", Hold: time.Minute}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(40 * time.Second)
		if got := w.summary(); got != "lb1 BACKUP 200, lb2 MASTER 201 held, lb3 BACKUP 100" {
			t.Error(got)
		}
		w.calm()
		if got := w.summary(); got != "lb1 MASTER 200, lb2 BACKUP 150, lb3 BACKUP 100" {
			t.Errorf("afterwards %s", got)
		}
	})
}

// The target gets the address even if it is slower than the other nodes to notice the resignation.
func TestOtherBackupsStandAside(t *testing.T) {
	play(t, []int{250, 240, 230, 220}, func(w *world) {
		for _, n := range w.nodes {
			w.change(func() { n.nopreempt = true })
		}
		w.change(func() { w.node("lb4").slow = 200 * time.Millisecond })
		if out, err := w.node("lb1").failover(client.Failover{To: "lb4"}); err != nil {
			t.Fatalf("%+v, %v", out, err)
		}
		if got := w.summary(); got != "lb1 BACKUP 250, lb2 BACKUP 240, lb3 BACKUP 230, lb4 MASTER 251 held" {
			t.Error(got)
		}
	})
}

// A backup may miss the order to stand aside.
func TestFasterNodeThatMissedItsOrderPassesAddressOn(t *testing.T) {
	play(t, []int{250, 240, 100}, func(w *world) {
		for _, n := range w.nodes {
			w.change(func() { n.nopreempt = true })
		}
		w.change(func() { w.node("lb3").slow = 500 * time.Millisecond })
		w.change(func() {
			w.fault = func(_ int, c call) fault {
				if c.path == "/v1/node/aside" {
					return lost
				}
				if c.path == "/v1/node/resign" && c.to == "lb2" {
					w.node("lb3").slow = 0
				}
				return none
			}
		})
		out, err := w.node("lb1").failover(client.Failover{To: "lb3"})
		if got := w.summary(); err != nil || got != "lb1 BACKUP 250, lb2 BACKUP 240, lb3 MASTER 251 held" {
			t.Errorf("%+v, %v: %s", out, err, got)
		}
	})
}

// For every fault at every step, the address either moves or everything reverts, without operator
// action.
func TestFailoverIsAtomic(t *testing.T) {
	const before, after = "lb1 BACKUP 250, lb2 MASTER 251 held, lb3 BACKUP 150, lb4 BACKUP 100", "lb1 BACKUP 250, lb2 BACKUP 200, lb3 MASTER 251 held, lb4 BACKUP 100"
	begin := func(w *world) {
		if _, err := w.node("lb4").failover(client.Failover{To: "lb2"}); err != nil {
			t.Fatal(err)
		}
		w.calm()
		if got := w.summary(); got != before {
			t.Fatal(got)
		}
		w.change(func() { w.calls = nil })
	}
	var steps []call
	play(t, []int{250, 200, 150, 100}, func(w *world) {
		begin(w)
		if _, err := w.node("lb4").failover(client.Failover{To: "lb3"}); err != nil {
			t.Fatal(err)
		}
		if w.change(func() { steps = slices.Clone(w.calls) }); len(steps) < 6 {
			t.Fatalf("%v", steps)
		}
	})
	done, undone := 0, 0
	for step, c := range steps {
		for kind, f := range map[string]fault{"is lost": lost, "has no answer": mute, "meets a full disk": full, "meets a vrrp process that hangs": hung} {
			play(t, []int{250, 200, 150, 100}, func(w *world) {
				begin(w)
				w.change(func() {
					w.fault = func(n int, _ call) fault {
						if n == step {
							return f
						}
						return none
					}
				})
				_, err := w.node("lb4").failover(client.Failover{To: "lb3"})
				w.change(func() { w.fault = nil })
				for _, n := range w.nodes {
					if f == full && n.name == c.to {
						n.room()
					}
					w.mu.Lock()
					n.hung = false
					w.mu.Unlock()
				}
				w.calm()
				got := w.summary()
				switch {
				case err == nil && got == after:
					done++
				case err != nil && got == before:
					undone++
				default:
					t.Errorf("step %d, %s to %s, %s: %v\n%s", step, c.path, c.to, kind, err, got)
				}
			})
		}
	}
	if done == 0 || undone == 0 {
		t.Errorf("%d were done, %d undone", done, undone)
	}
}

func TestAPlanIsCarriedOutOrRefused(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		lb1 := w.node("lb1")
		seen, err := lb1.failover(client.Failover{DryRun: true})
		if err != nil || seen.ID == "" || seen.Moves[0].To != "lb2" || len(w.calls) > 0 {
			t.Fatalf("%+v, %v, %v", seen, err, w.calls)
		}
		if _, err := lb1.failover(client.Failover{Plan: "nobody-made-it"}); err == nil || !strings.Contains(err.Error(), "make a new one") {
			t.Error(err)
		}
		if _, err := lb1.failover(client.Failover{To: "lb3"}); err != nil {
			t.Fatal(err)
		}
		_, err = lb1.failover(client.Failover{Plan: seen.ID})
		if err == nil || err.Error() != "refused: the plan is outdated: VI_1 is now held by lb3 instead of lb1; run the command again for a new one" {
			t.Error(err)
		}
		if seen, err = lb1.failover(client.Failover{DryRun: true, To: "lb2"}); err != nil {
			t.Fatal(err)
		}
		if out, err := lb1.failover(client.Failover{Plan: seen.ID}); err != nil || out.ID != seen.ID || out.Done[0].To != "lb2" {
			t.Errorf("%+v, %v", out, err)
		}
	})
}

// A request that arrives after its failover was abandoned, for example because a process stalled,
// moves nothing.
func TestLateRequestsMoveNothing(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		before := w.summary()
		if _, err := w.node("lb1").op.resign(context.Background(), &resignOrder{Instances: []string{"VI_1"}, To: "lb3"}); err == nil {
			t.Error("lb1 resigned")
		}
		late := keepOrder{Holds: []status.Hold{{Instance: "VI_1", Amount: 101}}, For: time.Hour, Arrived: true}
		if err := w.node("lb3").op.keep(context.Background(), &late); err == nil {
			t.Error("lb3 keeps it")
		}
		w.calm()
		if got := w.summary(); got != before {
			t.Error(got)
		}
	})
}

// Overrides of two concurrent requests may be applied in any order, and both requests take effect.
func TestOverridesApplyInAnyOrder(t *testing.T) {
	play(t, []int{200, 150}, func(w *world) {
		o := w.node("lb2").op
		i := ipc.InstanceStatus{Name: "VI_1", Priority: 150}
		before, first := o.Overrides(), o.Overrides()
		if got := before(&i); got != (host.Override{}) {
			t.Errorf("%+v", got)
		}
		if err := o.edit(func(s *state) {
			s.Holds["VI_1"] = hold{Amount: 51, span: spanOf(w.clock(), time.Hour)}
		}); err != nil {
			t.Fatal(err)
		}
		second := o.Overrides()
		if got := before(&i); got != (host.Override{}) {
			t.Errorf("before the override is applied: %+v", got)
		}
		for _, overrideOf := range []host.OverrideFunc{second, first, before} {
			if got := overrideOf(&i); got.Amount != 51 {
				t.Errorf("%+v", got)
			}
		}
	})
}

// A node that the mesh has lost may still be on the LAN, so the override must keep exceeding its
// priority.
func TestOverrideStillOutranksLostNode(t *testing.T) {
	play(t, []int{250, 200}, func(w *world) {
		o := w.node("lb2").op
		i := ipc.InstanceStatus{Name: "VI_1", Family: 4, VRID: 51, Priority: 200}
		for _, off := range []bool{false, true} {
			w.change(func() { w.node("lb1").off = off })
			if err := o.edit(func(s *state) { s.Holds["VI_1"] = hold{span: spanOf(w.clock(), time.Hour)} }); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * rivalsAge)
			if got := o.Overrides()(&i); got.Amount != 51 {
				t.Errorf("lost: %v, %+v", off, got)
			}
		}
	})
}

func TestFailoverBetweenNodesThatNameTheInstanceDifferently(t *testing.T) {
	for _, caller := range []string{"lb1", "lb2", "lb3"} {
		play(t, []int{200, 150, 100}, func(w *world) {
			for _, n := range w.nodes {
				w.change(func() { n.localName = "VI_" + n.name })
			}
			for _, step := range []struct{ to, want string }{
				{"lb3", "lb1 BACKUP 200, lb2 BACKUP 150, lb3 MASTER 201 held"},
				{"lb2", "lb1 BACKUP 200, lb2 MASTER 201 held, lb3 BACKUP 100"},
			} {
				out, err := w.node(caller).failover(client.Failover{What: vip, To: step.to})
				if err != nil || len(out.Done) != 1 || out.Done[0].Instance != "VI_"+caller {
					t.Fatalf("on %s, to %s: got %+v, %v", caller, step.to, out, err)
				}
				w.calm()
				if got := w.summary(); got != step.want {
					t.Errorf("on %s: got %s, want %s", caller, got, step.want)
				}
			}
			w.change(func() { w.node("lb1").own = 220 })
			time.Sleep(20 * time.Second)
			if got, want := w.summary(), "lb1 BACKUP 220, lb2 MASTER 221 held, lb3 BACKUP 100"; got != want {
				t.Errorf("on %s: got %s, want %s", caller, got, want)
			}
		})
	}
}
