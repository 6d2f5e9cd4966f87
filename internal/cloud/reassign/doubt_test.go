package reassign

import (
	"testing"
	"time"
)

// handedBack returns a pair whose API is down, just after the successor has handed the instance back.
func handedBack(timesOut [3]bool, hasClients bool) *world {
	w := newWorld(1, 2, 1)
	w.until(time.Minute)
	w.cloud.down, w.cloud.timesOut = true, timesOut
	w.nodes[0].hasClients = hasClients
	w.pause(w.nodes[0])
	w.until(w.now + 4*time.Second)
	w.wake(w.nodes[0])
	for !w.on[0].holds {
		w.step()
	}
	return w
}

func TestStatusDoubtsAMoveThatMayStillArrive(t *testing.T) {
	for name, timesOut := range map[string][3]bool{"all moves": {true, true}, "the successor's moves": {1: true}} {
		for _, hasClients := range []bool{false, true} {
			for _, delay := range []time.Duration{0, 4 * time.Second, 80 * time.Second} {
				w := handedBack(timesOut, hasClients)
				w.until(w.now + delay)
				w.assign(w.instance, target(1))
				w.until(w.now + 6*time.Second)
				for end := w.now + 5*time.Minute; w.now < end; w.step() {
					if w.claimsService() {
						t.Errorf("%s time out, one arrives after %s, clients: %t: status calls it served at %s", name, delay, hasClients, w.now)
						break
					}
				}
			}
		}
	}
}

// A move with an unknown result may not have been reported.
func TestAHoldersOwnUnknownMoveOutdatesTheConfirmation(t *testing.T) {
	w := handedBack([3]bool{0: true}, false)
	w.until(w.now + 2*time.Second)
	if w.claimsService() {
		t.Error("status calls it served")
	}
}

func TestNewerEvidenceEndsTheDoubt(t *testing.T) {
	for name, hasClients := range map[string]bool{"clients": true, "a read": false} {
		w := handedBack([3]bool{true, true}, hasClients)
		w.until(w.now + 3*time.Second)
		if !hasClients {
			w.cloud.down, w.cloud.locked = false, true
			w.until(w.now + 7*time.Second)
		}
		for end := w.now + 5*time.Minute; w.now < end; w.step() {
			if !w.claimsService() {
				t.Fatalf("despite %s, status does not call it served at %s", name, w.now)
			}
		}
		if w.on[0].machine.IsBlind() {
			t.Errorf("despite %s, the holder still watches the traffic", name)
		}
	}
}

func TestALateMoveIsNoticedSoon(t *testing.T) {
	w := handedBack([3]bool{1: true}, false)
	w.cloud.down, w.cloud.locked = false, true
	w.until(w.now + 45*time.Second)
	w.assign(w.instance, target(1))
	w.until(w.now + 2*fastPoll)
	if w.claimsService() {
		t.Error("status calls it served")
	}
}

func TestAMoveCountsAsFailedAfterTheSwitchingTime(t *testing.T) {
	w := handedBack([3]bool{}, false)
	w.cloud.down = false
	w.cloud.mute = map[int]bool{0: true, 1: true}
	w.until(w.now + 10*time.Second)
	w.assign(w.instance, target(1))
	w.until(w.now + 2*time.Minute)
	if err := w.settled(); err != nil {
		t.Error(err)
	}
}
