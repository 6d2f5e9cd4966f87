package diagnose

import (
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
