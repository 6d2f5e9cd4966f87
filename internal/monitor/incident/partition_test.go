package incident

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// One of two messages has got through at the moment of the repair.
func TestOnlyUndeliveredMessagesAreWithdrawn(t *testing.T) {
	var p Partitions
	at := time.Unix(1000, 0)
	p.Observe(&Observation{Silent: map[string]bool{"c": true}, HasQuorum: true}, at)
	open := Entry{IsOpen: true, Notified: Program}
	theirs := Ledger{Entries: map[Key]Entry{"node_down/a": open, "node_down/b": open}, Messages: []Message{
		{Version: 1, Reporter: "c", At: at, State: Firing, Severity: status.Critical, Reason: "no_holder", Key: "node_down/a", Pending: Program},
		{Version: 2, Reporter: "c", At: at, State: Firing, Severity: status.Warning, Reason: "node_down", Key: "node_down/b"},
	}}
	p.Withdraw(&Ledger{}, &theirs, 0)
	if theirs.Waiting(Program) != 0 || theirs.Entries["node_down/a"].Notified != 0 || theirs.Entries["node_down/b"].Notified != Program {
		t.Errorf("got %+v", theirs)
	}
}

func TestSlowDownSparesTheFirstRetry(t *testing.T) {
	var r Retries
	at := time.Unix(1000, 0)
	for _, want := range []time.Duration{firstRetry, maxRetry} {
		r.Failed(ID{}, at)
		r.SlowDown(ID{}, at)
		if got := r.failures[ID{}].next.Sub(at); got != want {
			t.Errorf("got a pause of %v, want %v", got, want)
		}
	}
}

// A node that serves now cannot vouch for the time in which it was down or frozen.
func TestOnlyANodeThatWasRunningWithdraws(t *testing.T) {
	const reportedAt, repairedAt = 50, 90 // seconds
	for name, x := range map[string]struct{ downFrom, downUntil, wantWaiting int64 }{
		"running throughout":     {0, 0, 0},
		"frozen long before":     {5, 25, 0},
		"started afterwards":     {0, 70, 1},
		"started just before":    {0, 45, 1},
		"frozen during the time": {40, 60, 1},
	} {
		var p Partitions
		for second := range int64(repairedAt) {
			if second < x.downFrom || second >= x.downUntil {
				p.SetMembers([]Member{{Name: "a"}}, time.Unix(second, 0))
				p.Observe(&Observation{Silent: map[string]bool{"c": true}, HasQuorum: true}, time.Unix(second, 0))
			}
		}
		theirs := Ledger{Messages: []Message{
			{Version: 1, Reporter: "c", At: time.Unix(reportedAt, 0), State: Firing, Severity: status.Critical, Reason: "no_holder", Pending: Program},
		}}
		p.Withdraw(&Ledger{}, &theirs, 0)
		if got := int64(theirs.Waiting(Program)); got != x.wantWaiting {
			t.Errorf("%s: got %d waiting messages, want %d", name, got, x.wantWaiting)
		}
	}
}
