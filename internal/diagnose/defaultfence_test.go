package diagnose

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// The log still has the declaration of the node that was upgraded last. That node knows better.
func TestFenceIsPendingRightAfterTheLastUpgrade(t *testing.T) {
	stale := status.DefaultFence{State: status.FenceHeldBack, Reason: "an older release runs on lb3", IsFromLog: true}
	for want, upgraded := range map[status.FenceState]status.DefaultFence{
		status.FencePending:  {State: status.FencePending},
		status.FenceHeldBack: {}, // it still runs the older release
	} {
		in := Input{
			Self:   status.Node{Name: "lb1", DefaultFence: stale},
			Others: []status.Node{{Name: "lb2", Live: true, DefaultFence: stale}, {Name: "lb3", Live: true, DefaultFence: upgraded}},
			Quorum: status.Quorum{Have: true, Leader: "lb2"},
		}
		if got := in.defaultFence(); got.State != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}
