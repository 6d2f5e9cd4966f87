package compare

import (
	"slices"
	"time"
)

// Tolerance is how much longer than keepalived a system may leave the client unserved.
const Tolerance = 300 * time.Millisecond

// Loss is a respect in which a system did worse than keepalived.
type Loss string

// The losses.
const (
	LossTime        Loss = "time"        // unserved for more than Tolerance longer
	LossConnections Loss = "connections" // more connections were lost
	LossBroken      Loss = "broken"      // the busy connection broke more often after exchangeTime
	LossHalfOpen    Loss = "half-open"   // more connections hang or are orphaned
	LossMoves       Loss = "moves"       // the address moved more often
	LossScripts     Loss = "scripts"     // the last MASTER script ran on the wrong node
	LossUnsettled   Loss = "unsettled"   // no single node served steadily in the end
)

// Excuse is an accepted reason for doing worse than keepalived.
type Excuse string

// The excuses.
const (
	// OneMove excuses one clean move, and the old holder's connections, after the holder was silent or
	// unhealthy for longer than the configured time. It never excuses time.
	OneMove Excuse = "one clean move"
	// LostMajority excuses time, moves and connections under quorum, if no node had a majority.
	LostMajority Excuse = "lost majority"
	// FirstExchange excuses the moves and the idle connections while two masters answer each other at first.
	FirstExchange Excuse = "first exchange"
)

// Verdict compares one system with keepalived in one case.
type Verdict struct {
	Losses  []Loss // not excused; empty if the system meets the goal
	Excused []Loss
	Excuse  Excuse // for Excused; empty if that is empty
}

// Clean reports whether a sample ended with one holder that ran the last MASTER script, and with no
// connection open at only one end.
func (o Outcome) Clean() bool { return o.Settled && o.ScriptsAgree && o.Connections.halfOpen() == 0 }

// Verdict compares a system with keepalived. It reports false if either has no outcome.
func (r Row) Verdict(system System) (Verdict, bool) {
	ours, ran := r.Results[system]
	theirs, referenceRan := r.Results[Keepalived]
	if !ran || !referenceRan || ours.Err != nil || theirs.Err != nil {
		return Verdict{}, false
	}
	return judge(r.Event, system, ours.Outcome, theirs.Outcome), true
}

func judge(e Event, system System, ours, theirs Outcome) (v Verdict) {
	excuse, excusable := excuseFor(e, system, ours)
	for _, loss := range losses(ours, theirs) {
		if slices.Contains(excusable, loss) {
			v.Excused = append(v.Excused, loss)
			v.Excuse = excuse
		} else {
			v.Losses = append(v.Losses, loss)
		}
	}
	return v
}

func losses(ours, theirs Outcome) (list []Loss) {
	add := func(loss Loss, worse bool) {
		if worse {
			list = append(list, loss)
		}
	}
	add(LossTime, ours.Unserved > theirs.Unserved+Tolerance)
	add(LossConnections, ours.Connections.Lost > theirs.Connections.Lost || lostFirstAlone(ours, theirs))
	add(LossBroken, ours.Connections.BrokenLater > theirs.Connections.BrokenLater)
	add(LossHalfOpen, ours.Connections.halfOpen() > theirs.Connections.halfOpen())
	add(LossMoves, ours.Moves > theirs.Moves)
	add(LossScripts, !ours.ScriptsAgree && theirs.ScriptsAgree)
	add(LossUnsettled, !ours.Settled && theirs.Settled)
	return list
}

// lostFirstAlone reports whether keepalived kept connections from before the event that we lost. The
// totals can hide that, because each system opens connections at its own moves.
func lostFirstAlone(ours, theirs Outcome) bool {
	return ours.Connections.LostFromBefore > theirs.Connections.LostFromBefore
}

// excuseFor returns the excuse that applies to an outcome, and the losses that it covers.
func excuseFor(e Event, system System, o Outcome) (Excuse, []Loss) {
	if system == Witnessed && e.losesMajority {
		return LostMajority, []Loss{LossTime, LossConnections, LossMoves}
	}
	if e.twoMasters {
		return FirstExchange, []Loss{LossConnections, LossMoves}
	}
	holderFailed := e.silent > o.FailoverTime || e.unhealthy > checkTime
	movedCleanly := o.Moves == 1 && o.Takeovers == 1 && o.Clean() && o.Connections.LostOnHolder == 0
	if holderFailed && movedCleanly {
		return OneMove, []Loss{LossConnections, LossMoves}
	}
	return "", nil
}
