package reassign

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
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

func TestAMoveThatOutlastsItsHolderConfirmsTheLocation(t *testing.T) {
	w := newWorld(1, 2, 1)
	w.until(time.Minute)
	old := w.nodes[0]
	w.order(old, w.nodes[1])
	w.step() // sends the move
	w.pause(old)
	w.cloud.down = true
	w.until(w.now + 15*time.Second)
	w.wake(old)
	w.dark = 0
	w.until(w.now + 5*time.Minute)
	if err := w.settled(); err != nil || w.dark > 0 {
		t.Errorf("the address was down for %s: %v", w.dark, err)
	}
}

func TestALateReplyToAMoveYieldsOnlyToLaterEvidence(t *testing.T) {
	const sent = time.Minute
	for name, c := range map[string]struct {
		successorAt time.Duration // when the successor has confirmed the address
		want        provider.Target
	}{
		"evidence from before the move": {sent - time.Second, target(0)},
		"evidence from after the move":  {sent + time.Second, target(1)},
	} {
		m := New(Config{Addresses: []netip.Addr{netip.MustParseAddr("10.0.1.100")}})
		m.Self(target(0))
		m.Hold(sent, true, true)
		move, ok := m.Flush(sent)[0].(*Move)
		if !ok {
			t.Fatal("the new holder does not move the address")
		}
		m.Hold(sent+10*time.Second, false, true)
		m.Confirm(Confirmation{At: target(1), When: c.successorAt})
		m.Moved(sent+11*time.Second, move.ID, nil)
		if got := m.Confirmed().At; got != c.want {
			t.Errorf("%s: the address is confirmed at %q, want %q", name, got, c.want)
		}
	}
}

func TestAReadThatOverlapsALateMoveDoesNotOutdateIt(t *testing.T) {
	address := netip.MustParseAddr("10.0.1.100")
	m := New(Config{Addresses: []netip.Addr{address}, Switch: time.Minute})
	m.Self(target(0))
	m.Members([]Member{{Name: "1", Target: target(1), Heard: true}})
	m.Hold(time.Second, true, false)
	read, isRead := m.Flush(time.Second)[0].(*Read)
	if err := m.Give(2*time.Second, &Member{Name: "1", Target: target(1)}); err != nil {
		t.Fatal(err)
	}
	move, isMove := m.Flush(2 * time.Second)[0].(*Move)
	if !isRead || !isMove {
		t.Fatal("want a read, and then a move")
	}
	m.Found(3*time.Second, read.ID, []provider.Place{{Address: address, At: target(0), Known: true}}, nil)
	m.Hold(4*time.Second, false, true)
	m.Moved(5*time.Second, move.ID, nil)
	if got := m.Confirmed().At; got != target(1) {
		t.Errorf("the address is confirmed at %q, want %q", got, target(1))
	}
}

func TestADeadHolderOutdatesAnEarlierConfirmation(t *testing.T) {
	w := newWorld(1, 2, 1)
	w.until(time.Minute)
	first := w.nodes[0]
	w.failCheck(first)
	for !w.on[1].holds {
		w.step()
	}
	w.die(w.nodes[1]) // its move is under way
	w.cloud.down = true
	first.checkFails = false
	w.until(w.now + 30*time.Second)
	m := w.on[0].machine
	if w.at != target(1) || !w.on[0].holds {
		t.Fatalf("the address is at %s; the first node holds: %t", w.at, w.on[0].holds)
	}
	if w.claimsService() || !m.IsBlind() {
		t.Errorf("status calls it served: %t; the holder looks for clients: %t", w.claimsService(), m.IsBlind())
	}
	m.Confirm(Confirmation{At: target(0), When: w.now})
	if !w.claimsService() {
		t.Error("client traffic does not confirm the address")
	}
}

func TestADeadBackupOutdatesNoConfirmation(t *testing.T) {
	w := paused(func(w *world) { w.cloud.down = true })
	w.until(w.now + time.Minute)
	w.die(w.nodes[1])
	w.until(w.now + time.Minute)
	if !w.isServed(w.instance) || !w.claimsService() {
		t.Errorf("the address is served: %t; status calls it served: %t", w.isServed(w.instance), w.claimsService())
	}
}

func TestARefusedRepetitionDoesNotUndoAnAcceptedMove(t *testing.T) {
	for _, delay := range []time.Duration{25 * time.Second, time.Minute, 85 * time.Second} {
		w := paused(func(w *world) { w.cloud.slow = &slowness{delay: delay, accepts: true, locks: true} })
		for end := w.now + 5*time.Minute; w.now < end; w.step() {
			if !w.on[1].holds {
				t.Fatalf("with moves of %s, the new holder has resigned at %s", delay, w.now)
			}
		}
	}
}
