package veto

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

var (
	ownMAC = [6]byte{2, 5: 1}
	oldMAC = [6]byte{2, 5: 9}
)

// run ticks until an instant and counts the requested actions.
func (a *Arrival) run(t *testing.T, until vrrp.Instant) (asks, alarms, announces int) {
	t.Helper()
	for a.Deadline() != 0 && a.Deadline() <= until {
		now := a.Deadline()
		if x := a.Tick(now - 1); x != (ArrivalStep{}) {
			t.Fatalf("before its deadline: %+v", x)
		}
		x := a.Tick(now)
		if !x.Ask || x.Nonce == 0 {
			t.Fatalf("at its deadline: %+v", x)
		}
		asks++
		if x.Alarm {
			alarms++
		}
		if x.Announce {
			announces++
		}
	}
	return asks, alarms, announces
}

const takenOver = vrrp.Instant(time.Hour)

func after(d time.Duration) vrrp.Instant { return takenOver.Add(d) }

func TestTakeoverIsConfirmedByAMembersOwnProbe(t *testing.T) {
	var a Arrival
	a.Start(takenOver, 100)
	a.run(t, after(60*time.Millisecond))
	for name, answer := range map[string]struct {
		nonce uint64
		kind  Finding
		mac   [6]byte
	}{
		"an answer from before the takeover": {100 - recentRequests, Answered, ownMAC},
		"an answer to an unknown request":    {102, Answered, ownMAC},
		"a member that cannot probe":         {101, NoFinding, ownMAC},
		"a member that gets no reply":        {101, Silent, [6]byte{}},
		"a member that finds another host":   {101, Answered, oldMAC},
	} {
		if a.Seen(after(time.Second), lb2, answer.nonce, answer.kind, answer.mac, ownMAC) {
			t.Errorf("%s confirms", name)
		}
	}
	if !a.Seen(after(2*time.Second), lb2, 101, Answered, ownMAC, ownMAC) {
		t.Fatal("an exchange that reached this node does not confirm")
	}
	if by, at := a.Confirmed(); by != lb2 || at != after(2*time.Second) {
		t.Errorf("confirmed by %v at %d", by, at)
	}
	if a.Deadline() != 0 || a.Doubted(after(time.Minute)) != (Doubt{}) {
		t.Error("it keeps requesting verification or doubting")
	}
	if a.Seen(after(3*time.Second), lb3, 101, Answered, ownMAC, ownMAC) {
		t.Error("it is confirmed twice")
	}
}

func TestTakeoverThatAMemberDoubtsAlarmsOnceAndIsAnnouncedAgain(t *testing.T) {
	var a Arrival
	a.Start(takenOver, 100)
	_, alarms, announces := a.run(t, after(time.Second))
	a.Seen(after(time.Second), lb2, a.nonce, Answered, oldMAC, ownMAC)
	_, more, again := a.run(t, after(ArrivalTimeout-1))
	if alarms+more+announces+again != 0 || a.Doubted(after(ArrivalTimeout-1)) != (Doubt{}) {
		t.Error("it doubts before its timeout")
	}
	_, alarms, announces = a.run(t, after(24*time.Hour))
	if alarms != 1 || announces != maxReannouncements {
		t.Errorf("%d alarms, announced again %d times", alarms, announces)
	}
	if d := a.Doubted(after(time.Minute)); d != (Doubt{Answered, lb2, oldMAC}) {
		t.Errorf("doubt %+v", d)
	}
}

func TestUnverifiableTakeoverRaisesNoAlarm(t *testing.T) {
	var a Arrival
	a.Start(takenOver, 100)
	a.run(t, after(time.Second))
	a.Seen(after(time.Second), lb2, a.nonce, NoFinding, [6]byte{}, ownMAC)
	asks, alarms, announces := a.run(t, after(time.Hour))
	if alarms+announces != 0 || a.Doubted(after(time.Hour)).Kind != NoFinding {
		t.Error("the members' silence is blamed on the LAN")
	}
	if asks < 100 || asks > 200 {
		t.Errorf("%d requests in an hour", asks)
	}
}

func TestArrivalEndsWithTheHold(t *testing.T) {
	var a Arrival
	a.Start(takenOver, 100)
	a.run(t, after(time.Second))
	nonce := a.nonce
	a.Stop()
	if a.Deadline() != 0 || a.Running() || a.Seen(after(time.Second), lb2, nonce, Answered, ownMAC, ownMAC) {
		t.Error("it continues after the address was released")
	}
	a.Start(after(time.Minute), 0)
	a.run(t, after(time.Minute+time.Second))
	if a.nonce <= nonce {
		t.Error("nonces went back")
	}
}
