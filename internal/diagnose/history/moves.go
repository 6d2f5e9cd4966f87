package history

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Move is a change of holder with what the diagnosis needs to know about it. Its Instance is empty.
type Move struct {
	status.Move
	// IsFault is set if a fault has caused the move, and neither an operator, a drill nor a preemption.
	IsFault bool
	// IsExplained is set if the previous holder has said why it gave the address up.
	IsExplained bool
	// Tracker is the tracker that has failed, if any.
	Tracker string
}

// Moves returns the boundaries between the holders of Join. ofNodes has the halves without instances.
func Moves(holders []Holding, ofNodes []*Half) []Move {
	out := make([]Move, 0, len(holders)+1)
	previous := &Holding{}
	for n := range holders {
		next := &holders[n]
		isReload := next.Takeover != nil && next.Takeover.Reason == reasoncode.ReplacedOnReload
		if !next.From.IsZero() && !isReload {
			out = append(out, between(previous, next, ofNodes))
		}
		previous = next
	}
	if end := previous.End; end != nil && end.Reason != reasoncode.ReplacedOnReload {
		out = append(out, between(previous, &Holding{From: end.At}, ofNodes))
	}
	return out
}

// between returns the move from one holder to the next. Either may have no Node.
func between(previous, next *Holding, ofNodes []*Half) Move {
	m := Move{Move: status.Move{At: next.From, From: previous.Node, To: next.Node}}
	release, takeover := previous.releaseBefore(next), next.Takeover
	switch {
	case release != nil:
		m.Reason, m.Cause = release.Reason, release.Text
		m.Planned = release.is(reasoncode.Handover, reasoncode.Barred)
		m.Tracker = release.Tracker
		m.IsFault = release.isFaultyRelease() || (!release.isPrompt() && takeover != nil && takeover.followsSilence())
		m.IsExplained = release.isPrompt() || release.Tracker != ""
	case takeover != nil:
		m.Reason, m.Cause = takeover.Reason, takeover.Text
		m.IsFault = takeover.followsSilence()
	default:
		m.Reason, m.Cause = reasoncode.Unspecified, "the cause was not recorded"
	}
	if previous.End != nil && !previous.End.isRelease() && (next.Node == "" || next.Node == previous.Node) {
		m.Cause = previous.Node + " restarted without releasing the address"
	}
	if previous.hasCrashedBefore(takeover) {
		m.Cause += ", because its vrrp process had died"
	}
	if drill := previous.drillBefore(next, ofNodes); drill != nil && !m.Planned {
		m.Cause, m.IsFault = drill.Text+"; "+m.Cause, false
	}
	if takeover != nil && previous.Node != "" {
		m.VacantMaxMS = vacancy(release, takeover).Milliseconds()
	}
	return m
}

// releaseBefore returns the release that has caused the move to next, or nil. A holder that was cut off
// may release long after it was replaced, for a reason that has nothing to do with the move.
func (h *Holding) releaseBefore(next *Holding) *Half {
	end := h.End
	if end == nil || !end.isRelease() {
		return nil
	}
	if next.Takeover != nil && next.Takeover.followsSilence() && end.yields() {
		return nil // it has yielded to its successor, which was there first
	}
	isPreempted := end.yields() && end.Peer == next.Node && next.Takeover != nil && next.Takeover.preempts()
	if end.At.Sub(next.From) > margin && !end.isFenced() && !isPreempted {
		return nil
	}
	return end
}

// maxRespawnTime is how soon after a crash the next vrrp process reports its first state.
const maxRespawnTime = 5 * time.Second

// hasCrashedBefore reports whether a takeover followed the resignation that a node sends for its dead
// vrrp process. takeover may be nil.
func (h *Holding) hasCrashedBefore(takeover *Half) bool {
	if takeover == nil || takeover.Reason != reasoncode.MasterResigned || h.End == nil || h.End.From == ipc.Master {
		return false
	}
	return h.End.At.Sub(takeover.At).Abs() < maxRespawnTime
}

// maxDrillDelay is how long a drill takes to move an address, besides the successor's timer.
const maxDrillDelay = 30 * time.Second

// drillBefore returns the drill that has ended h, or nil.
func (h *Holding) drillBefore(next *Holding, ofNodes []*Half) *Half {
	limit := maxDrillDelay
	if next.Takeover != nil {
		limit += millis(next.Takeover.SilenceMS)
	}
	for _, x := range ofNodes {
		if x.Reason != reasoncode.Drill || x.Node != h.Node || x.At.Before(h.From) {
			continue
		}
		if delay := next.From.Sub(x.At); delay > -margin && delay < limit {
			return x
		}
	}
	return nil
}

// vacancy returns an upper bound of the time without a holder before a takeover, or 0 if none is known.
// release may be nil.
func vacancy(release, takeover *Half) (bound time.Duration) {
	if takeover.Reason == reasoncode.NoticedLate {
		return 0
	}
	served := takeover.At.Add(millis(takeover.SpanMS + takeover.LagMS))
	isSignLate := release != nil && release.mayResignLate() && !takeover.followsSilence()
	if heard, isKnown := takeover.Sign(); isKnown && !isSignLate {
		bound = served.Sub(heard)
	}
	if release == nil || (bound > 0 && takeover.followsSilence()) {
		return bound
	}
	lost, isKnown := release.Sign()
	if !isKnown {
		lost, isKnown = release.At, release.isPrompt() && !takeover.is(reasoncode.HolderYielded, reasoncode.HolderSilentOnLAN)
	}
	if !isKnown {
		return bound
	}
	if release.Node != takeover.Node {
		lost = lost.Add(-margin)
	}
	byRelease := max(served.Sub(lost), millis(takeover.LagMS), time.Millisecond)
	if bound == 0 {
		return byRelease
	}
	return min(bound, byRelease)
}
