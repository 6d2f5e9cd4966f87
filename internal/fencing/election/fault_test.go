package election

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// afterFault runs an election against one member that always gives the same answer, or none if a is nil.
// It returns when this node has won, or -1.
func afterFault(self Self, a *veto.Answer) (time.Duration, []veto.NodeID) {
	var e Election
	query, won := e.StartAfterFault(now, self, []veto.NodeID{holder.Node}, 1)
	for at := now; at != 0; at = e.Deadline() {
		if at > now {
			query, won = e.Due(at, self)
		}
		if a != nil && len(query.To) > 0 {
			a.From, a.Nonce = holder.Node, query.Nonce
			won = e.Reply(at, self, a)
		}
		if won {
			return at.Sub(now), e.Skipped()
		}
	}
	return -1, nil
}

func TestElectionAfterFault(t *testing.T) {
	candidate := func(priority uint8) *veto.Answer {
		return &veto.Answer{Kind: veto.NotHolding, Candidate: true, Priority: priority}
	}
	unfit := func(priority uint8) *veto.Answer { return &veto.Answer{Kind: veto.UnfitKind, Priority: priority} }
	for name, x := range map[string]struct {
		answer  *veto.Answer
		last    LastHolder
		leased  bool
		want    time.Duration
		skipped bool
	}{
		"it holds":                    {answer: &veto.Answer{Kind: veto.Holding}, want: -1},
		"a lower priority":            {answer: candidate(50)},
		"a higher one in FAULT":       {answer: unfit(150), want: RecoveryGrace},
		"a higher one that is idle":   {answer: candidate(150), want: RecoveryGrace},
		"the same with a lease":       {answer: candidate(150), leased: true, want: -1},
		"this node has held last":     {answer: candidate(150), last: LastHolder{IsSelf: true}},
		"the last holder is in FAULT": {answer: unfit(50), last: LastHolder{Member: holder.Node}, want: RecoveryGrace},
		"it lacks the instance":       {answer: &veto.Answer{Kind: veto.UnknownKind}, skipped: true},
		"it is silent":                {want: unleasedReplyTimeout, skipped: true},
	} {
		self := Self{State: vrrp.Backup, Priority: 100, Source: addr(5), Interval: time.Second, LastHolder: x.last, Leased: x.leased}
		got, skipped := afterFault(self, x.answer)
		if got != x.want || slices.Contains(skipped, holder.Node) != x.skipped {
			t.Errorf("%s: won after %v and skipped %v, want %v", name, got, skipped, x.want)
		}
	}
}
