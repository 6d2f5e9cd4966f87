package cluster

import (
	"fmt"
	"math"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// oversizeTime is how long a cluster may be larger than its bootstrap_expect before status says so.
const oversizeTime = time.Minute

// checkSize updates the advice to raise bootstrap_expect. Only the leader gives it. It belongs to
// Member.watch.
func (m *Member) checkSize() {
	var stated, live int
	if m.raft.Leads() {
		stated, live = m.raft.Oversize()
	}
	switch {
	case live == 0:
		m.oversizeSince = time.Time{}
		m.sizeAdvice.Store(nil)
	case m.oversizeSince.IsZero():
		m.oversizeSince = time.Now()
	case time.Since(m.oversizeSince) >= oversizeTime:
		m.sizeAdvice.Store(new(status.NewAlarm(status.OfMesh, fmt.Sprintf(
			"the cluster has %d nodes, but bootstrap_expect is %d, so a node that is down for a minute is removed; "+
				"if all nodes are meant to stay, raise bootstrap_expect to %[1]d in each mesh.conf", live, stated)).
			Because(status.CauseOversize).
			As(status.Advice)))
	}
}

// statedSize returns the largest bootstrap_expect of the members, or 0 if none has one.
func (m *Member) statedSize() int {
	size := m.cfg.BootstrapExpect
	for _, n := range m.mesh.View().Nodes {
		if n.Status == mesh.Alive {
			size = max(size, n.Consensus.Expect)
		}
	}
	return size
}

func (m *Member) reportExpiry(name string) {
	m.reportRemoval(name, " has expired and was removed from the cluster, because it is gone and the other nodes are enough for bootstrap_expect")
}

// reportRemoval records the event of a removed member. how continues the sentence after its name.
func (m *Member) reportRemoval(name, how string) {
	e := events.New(reasoncode.MemberRemoved, "", name+how)
	e.Member = name
	m.proc.RecordEvent(e)
}

// maintenanceEnd returns consensus.Peer.MaintenanceEnd. m may be nil.
func maintenanceEnd(m *mesh.Maintenance) int64 {
	switch {
	case m == nil:
		return 0
	case m.Until.IsZero():
		return math.MaxInt64
	}
	return m.Until.Unix()
}
