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
