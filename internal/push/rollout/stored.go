package rollout

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

// PhaseOf returns the phase for a stored state.
func PhaseOf(s versions.State) Phase {
	return map[versions.State]Phase{versions.Trying: Trying, versions.Confirming: Confirming, versions.Undoing: Undoing}[s]
}

// PlanOf orders the nodes by what they hold now. left is the remaining time for confirmation that
// operators were shown.
func PlanOf(p *versions.Push, nodes []Candidate, left time.Duration) Plan {
	plan := Plan{Watch: p.Options.Watch, AtEnd: p.Patience, Confirm: p.Options.Confirm, AwaitChecks: MaxAwait}
	if p.State == versions.Confirming {
		plan.Waited = plan.Confirm - left
	}
	if p.Options.Now {
		plan.Watch, plan.AtEnd = 0, 0
	}
	if p.Verifies {
		plan.Watch, plan.AwaitChecks = BriefWatch, BriefAwait
	}
	if p.Options.Now || p.Together {
		plan.Steps, plan.AtOnce = [][]string{p.Names()}, p.Together
		return plan
	}
	plan.Steps, plan.HandOver = p.Steps, p.HandOver
	if len(plan.Steps) == 0 {
		plan.Steps = Steps(nodes)
	}
	return plan
}

// Record stores the phase of the running push. It returns false if the push has been aborted
// meanwhile, whose reason is kept.
func Record(h *versions.Head, phase Phase, why string, now time.Time) bool {
	push := *h.Push
	if push.State == versions.Undoing && phase != Over {
		return false
	}
	h.Push = &push
	switch phase {
	case Trying:
	case Confirming:
		push.State, push.Deadline = versions.Confirming, now.Add(push.Options.Confirm)
	case Undoing:
		push.State, push.Why = versions.Undoing, why
	case Keeping:
		h.End(versions.Kept, "")
	case Over:
		h.End(versions.Undone, push.Why)
	}
	return true
}
