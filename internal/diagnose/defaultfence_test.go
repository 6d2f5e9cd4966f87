package diagnose

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// The log still has the declaration of the node that declined the fence last. That node knows better.
func TestFenceIsPendingRightAfterTheLastReload(t *testing.T) {
	stale := status.DefaultFence{State: status.FenceDeclined, Reason: "lb3", IsFromLog: true}
	for want, ofLB3 := range map[status.FenceState]status.DefaultFence{
		status.FencePending:  {State: status.FencePending},
		status.FenceDeclined: {State: status.FenceDeclined, Reason: "lb3"},
	} {
		in := Input{
			Self:   status.Node{Name: "lb1", DefaultFence: stale},
			Others: []status.Node{{Name: "lb2", Live: true, DefaultFence: stale}, {Name: "lb3", Live: true, DefaultFence: ofLB3}},
			Quorum: status.Quorum{Have: true, Leader: "lb2"},
		}
		if got := in.defaultFence(); got.State != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestObstacleUnderTheFenceDelaysNoUpgrade(t *testing.T) {
	in := three()
	in.Self.DefaultFence.State = status.FenceActive
	for n := range in.Others {
		in.Others[n].DefaultFence.State = status.FenceActive
	}
	in.Quorum.Leader, in.Others[1].DefaultFence.Reason = in.Others[1].Name, "a reason. A remedy"
	s := Assemble(in)
	isAboutIt := func(text string) bool { return strings.Contains(text, "a reason. A remedy") }
	if !slices.ContainsFunc(s.Warnings, isAboutIt) || slices.ContainsFunc(s.Pending(), isAboutIt) {
		t.Errorf("the warnings are %q, and status --wait awaits %q", s.Warnings, s.Pending())
	}
}
