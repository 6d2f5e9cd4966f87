package spreader

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

type idleHost struct{ host.Host }

func (idleHost) ActiveConfig() versions.Mark { return versions.Mark{} }

// A holder that resigns for a node in its startup delay leaves the address unserved.
func TestNoShareIsRequestedDuringTheStartupDelay(t *testing.T) {
	for _, c := range []struct {
		name                            string
		isManual, rebalances, wantReady bool
	}{
		{name: "preempt", wantReady: true},
		{name: "nopreempt", isManual: true},
		{name: "rebalance during the delay", isManual: true, rebalances: true, wantReady: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := New(idleHost{}, Settings{Node: func() string { return "lb3" }})
			defer s.Close()
			i := ipc.InstanceStatus{Name: "web", State: "BACKUP", Pool: &ipc.Pool{Name: "spread", Unit: "web", Weight: 1, Manual: c.isManual}}
			s.Observe(&ipc.Snapshot{Instances: []ipc.InstanceStatus{i}, StartupDelayMS: 20000})
			if c.rebalances {
				s.update(s.waivePolicy)
			}
			if s.decision(&i).Ready {
				t.Error("the node is ready during its delay")
			}
			s.Observe(&ipc.Snapshot{Instances: []ipc.InstanceStatus{i}})
			if got := s.decision(&i).Ready; got != c.wantReady {
				t.Errorf("after the delay, Ready is %t", got)
			}
		})
	}
}
