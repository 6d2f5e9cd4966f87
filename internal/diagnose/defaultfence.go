package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// defaultFence combines the nodes' reports about fencing by default.
func (in *Input) defaultFence() status.DefaultFence {
	out := in.Self.DefaultFence
	isPending := func(n status.Node) bool { return n.Live && n.DefaultFence.State == status.FencePending }
	if out.IsFromLog && slices.ContainsFunc(in.Others, isPending) {
		out.State, out.Reason = status.FencePending, ""
	}
	isUndecided := out.State == status.FencePending
	for n := range xslices.Refs(in.Others) {
		f := &n.DefaultFence
		out.HasUnnamed = out.HasUnnamed || f.HasUnnamed
		out.HasNamed = out.HasNamed || f.HasNamed
		isVerdict := f.State == status.FenceHeldBack || f.State == status.FenceUnneeded
		switch {
		case !n.Live:
		case isUndecided && isVerdict && n.Name == in.Quorum.Leader:
			out.State, out.Reason = f.State, f.Reason
		case out.State == status.FenceActive && f.State == status.FencePending: // it has not applied the policy yet
			out.State = status.FencePending
		case f.State == status.FenceEnding:
			out.State = status.FenceEnding
		case out.State == status.FenceActive && f.State == status.FenceActive && n.Name == in.Quorum.Leader:
			out.Reason = f.Reason
		}
	}
	if out.State == status.FencePending && !in.Quorum.Have {
		out.State, out.Reason = status.FenceHeldBack, "it has no majority. Bring back the missing nodes"
	}
	return out
}

// unfencedAdvice says how to fence a router that has no lease on any node.
func (in *Input) unfencedAdvice(lacksVoters bool) string {
	const join = "To fence, join a third node or a witness"
	f := &in.fence
	switch {
	case f.State == status.FenceDeclined && lacksVoters:
		return join + ", and remove `policy availability` from the mesh.conf of " + f.Reason
	case f.State == status.FenceDeclined:
		return "To fence, add `fencing_policy quorum`, or remove `policy availability` from the mesh.conf of " + f.Reason
	case f.State == status.FenceEnding:
		return "Fencing by default has just ended"
	case f.State == status.FenceUnneeded, in.Self.Config.Policy == config.PolicyQuorum:
		return "To fence, remove its `fencing_policy availability`"
	case f.State == status.FenceHeldBack:
		return "A note says what holds fencing back"
	case f.State == status.FenceAwaitsPush:
		return "The cluster tests fencing after the running push"
	case f.State == status.FencePending:
		return fencePendingAdvice
	case lacksVoters:
		return join
	}
	return "Fencing can begin once all nodes have joined and agree on the policy"
}

const fencePendingAdvice = "Fencing is about to begin"

// fenceObstacle adds the note or alarm about an obstacle. Without a majority, the alarm about that says more.
func (c *alarmList) fenceObstacle(in *Input) {
	if in.fence.State == status.FenceActive && in.fence.Reason != "" && in.Quorum.Have {
		c.add(status.OfFence, "", "the cluster fences by default, which does not suit it, because %s", in.fence.Reason).
			because(status.CauseFenceUnsuited)
	}
	if in.fence.State == status.FenceHeldBack && in.Quorum.Have && in.fence.HasUnnamed {
		c.add(status.OfConfig, "", "the cluster has three votes but does not fence by default, because %s", in.fence.Reason).
			because(status.CauseFenceHeldBack).as(status.Advice)
	}
}
