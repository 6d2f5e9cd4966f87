package mover

import (
	"testing"
	"time"
)

// paused returns three nodes, of which the worst had the address until it paused during a fault.
func paused(fault func(*world)) *world {
	w := newWorld(1, 3, 1)
	w.until(time.Minute)
	fault(w)
	w.pause(w.nodes[0])
	w.nodes[0].priority = 10
	w.until(w.now + 5*time.Second)
	w.wake(w.nodes[0])
	return w
}

func TestAnAddressThatCannotMoveIsServedWhereItIs(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*world)
		bound time.Duration
	}{
		"dead API":        {func(w *world) { w.cloud.down = true }, 10 * time.Second},
		"postponed moves": {func(w *world) { w.cloud.locked = true }, 10 * time.Second},
		"refused moves":   {func(w *world) { w.stays = true }, 10 * time.Second},
		"moves that fail after they were accepted": {func(w *world) { w.breaks, w.cloud.confirms = 999, true }, 10 * time.Second},
		"moves without effect":                     {func(w *world) { w.cloud.ignores = true }, 2 * time.Minute},
	} {
		w := paused(c.fault)
		w.until(w.now + c.bound)
		w.dark = 0
		w.until(w.now + 10*time.Minute)
		if w.dark > 0 || !w.claimsService() {
			t.Errorf("%s: the address was down for another %s; status calls it served: %t", name, w.dark, w.claimsService())
		}
	}
}

func TestALateWriteIsCorrectedAfterAYield(t *testing.T) {
	for _, staysLocked := range []bool{false, true} {
		w := paused(func(w *world) { w.cloud.locked = true })
		w.nodes[0].priority = 200
		w.until(w.now + 15*time.Second)
		w.assign(w.instance, target(1))
		w.cloud.locked = staysLocked
		w.until(w.now + 20*time.Second)
		if err := w.settled(); err != nil {
			t.Errorf("moves stay locked: %t: %v", staysLocked, err)
		}
	}
}

func TestASlowMoveIsNoReasonToYield(t *testing.T) {
	w := paused(func(w *world) { w.cloud.switches, w.cloud.reportsCompletion = 20*time.Second, true })
	for end := w.now + 5*time.Minute; w.now < end; w.step() {
		if !w.on[1].holds {
			t.Fatalf("the new holder has resigned at %s", w.now)
		}
	}
}

func TestAHolderThatGotTheAddressBackDoesNotConcede(t *testing.T) {
	w := paused(func(w *world) { w.cloud.down = true })
	w.die(w.nodes[2])
	w.until(w.now + time.Minute)
	if got := w.on[0].machine.Assignment(w.now); !w.on[0].holds || got == Elsewhere {
		t.Errorf("it holds: %t; its assignment is %d", w.on[0].holds, got)
	}
}
