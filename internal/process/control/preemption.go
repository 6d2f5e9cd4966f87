package control

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/push"
	"github.com/keepmesh/keepmesh/internal/push/preemption"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// maxFailingHolders keeps the list within one message. Instances leave it as they take over.
const maxFailingHolders = 200

// preemptionService carries out the decisions of package preemption. It belongs to the loop.
type preemptionService struct {
	p        *process
	holders  preemption.Holders
	outsider preemption.Outsider
	// sent is the list that the vrrp process has, if isSent is set.
	sent   []string
	isSent bool
	// priorities is the result of push.OtherPriorities. It is nil until it is needed, and empty while
	// it is being read.
	priorities *map[string]int
	isPolling  bool // a request for a snapshot is scheduled
}

func (s *preemptionService) service() host.Service {
	return host.Service{
		Name: host.PreemptionService, HandOver: host.Rebuilt, Snapshot: s.snapshot, Report: s.report,
		Apply:     func(*host.Offer) { s.priorities = nil },
		VRRPReady: func(uint64, bool) { s.isSent = false },
	}
}

// report may run on any goroutine.
func (s *preemptionService) report(n *status.Node) {
	if t := s.p.active.Load(); t != nil && len(t.NewErrors) > 0 {
		text := fmt.Sprintf("cannot run version %d as written, so it holds the affected addresses only as a last resort. "+
			"Correct the version with `keepmesh config edit`, or install the script or user that the host lacks", t.Version)
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfConfig, text))
	}
}

func (s *preemptionService) snapshot(snap *ipc.Snapshot) {
	if s.p.cfg.Mesh == nil {
		s.p.overrides.set(host.Unfit, nil)
		return
	}
	members := sync.OnceValue(func() []mesh.Node { return s.p.cluster.Member().Alive() })
	position := s.p.cluster.Position()
	failing := s.holders.Failing(snap, preemption.Peers{Members: members, Priority: s.otherPriority, Disputed: position == cluster.Disputed})
	override := s.outsider.Overrides(snap, failing, position == cluster.Excluded)
	if unfit := s.p.cfg.NewErrors.Instances; len(unfit) > 0 && override == nil {
		override = preemption.Overrides(unfit, snap, members())
	}
	s.p.overrides.set(host.Unfit, override)

	failing = failing[:min(len(failing), maxFailingHolders)]
	if !s.isSent || !slices.Equal(failing, s.sent) {
		s.sent = failing
		s.isSent = s.p.sendVRRP(&ipc.Message{FailingHolders: &ipc.FailingHolders{Instances: failing}})
	}
	s.pollWithoutMesh()
}

// otherPriority implements preemption.Peers.Priority. It returns 0 until the disk has been read.
func (s *preemptionService) otherPriority(instance string) int {
	if s.priorities == nil {
		result, text := new(map[string]int), s.p.active.Load().Text
		s.priorities = result
		go func() {
			priorities := push.OtherPriorities(&text)
			s.p.jobs <- func() { *result = priorities }
		}()
	}
	return (*s.priorities)[instance]
}

// pollWithoutMesh requests the next snapshot for a node that was removed or is not admitted. Only a
// node that has been in a mesh gets routine ones.
func (s *preemptionService) pollWithoutMesh() {
	if s.isPolling || s.p.mesh() != nil {
		return
	}
	s.isPolling = true
	time.AfterFunc(time.Second, func() {
		s.p.jobs <- func() {
			s.isPolling = false
			s.p.requestSnapshot()
		}
	})
}
