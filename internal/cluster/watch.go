package cluster

import (
	"cmp"
	"maps"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// checkInterval is how often the Member checks for its own removal and saves the voters.
const checkInterval = 5 * time.Second

// watch reacts to changes in gossip and in the store until the session ends.
func (m *Member) watch(viewChanged <-chan struct{}) {
	statuses := map[string]mesh.Status{} // by UUID, as reported last
	storeChanged := m.raft.Watch()
	storeProblem := ""
	check := time.Tick(checkInterval)
	for {
		m.updatePosition()
		m.whileRunning(m.saveCluster)
		select {
		case <-m.ctx.Done():
			return
		case <-viewChanged:
			m.handleView(statuses)
		case <-m.recheck:
			m.handleView(statuses)
		case <-storeChanged:
			m.cancelRemoved()
			m.whileRunning(m.saveName)
			m.invitations.noteArrivals()
			m.keys.noteJoined(m.hasJoined)
			now := m.raft.Status()
			if now.Removed {
				m.checkRemoved()
			}
			storeProblem = m.reportStoreProblem(storeProblem, cmp.Or(now.Disk, now.Failure))
		case <-check:
			m.checkRemoved()
			view := m.mesh.View()
			m.whileRunning(func() { m.saveTenure(&view) })
			m.whileRunning(m.saveName)
			m.prune(&view)
			m.checkSize()
			m.handleView(statuses)
		}
		if !m.Throttle() {
			return
		}
	}
}

// handleView passes the current gossip view to everything that depends on it, except the peer link.
func (m *Member) handleView(statuses map[string]mesh.Status) {
	m.raft.Wake()
	m.keys.noteJoined(m.hasJoined)
	view := m.mesh.View()
	if len(m.tenure.read().Voters) == 0 && len(m.raftVoters()) > 0 {
		// Persist the voters now, or a clone of this disk could start unconfirmed.
		m.whileRunning(func() { m.saveTenure(&view) })
	}
	m.port.SetPaths(secondPaths(view))
	for _, n := range view.Nodes {
		// A node that returns from a partition spreads that the others are dead, until they refute it.
		isRumour := n.Status == mesh.Dead && n.Contact >= 0 && n.Contact < 4*host.GossipProbeInterval
		if n.UUID != view.Self && statuses[n.UUID] != n.Status && !isRumour {
			m.memberChanged(&n, statuses[n.UUID])
			statuses[n.UUID] = n.Status
		}
	}
	if len(statuses) > len(view.Nodes) {
		isForgotten := m.forgotten(&view)
		maps.DeleteFunc(statuses, func(uuid string, _ mesh.Status) bool { return isForgotten(uuid) })
	}
	m.saveView(&view)
	m.manager.hooks.ViewChanged()
	m.replaceReinstalledPeer()
	m.admitSuccessor()
}

// memberChanged handles a new gossip status of another member.
func (m *Member) memberChanged(n *mesh.Node, previous mesh.Status) {
	// A node that starts again is no longer Left a moment before it is Alive.
	isStarting := previous == mesh.Left && n.Status == mesh.Dead
	if code := memberCodes[n.Status]; code != memberCodes[previous] && !isStarting {
		m.proc.RecordEvent(events.MemberChange(code, n.Name))
	}
	if n.Status != mesh.Alive {
		return
	}
	if previous == mesh.Dead {
		m.returns.Store(n.Name, time.Now())
	}
	m.manager.hooks.MemberAlive(n)
	if delay, needed := m.tenureCheckDelay(n); needed {
		time.AfterFunc(delay, func() { m.checkTenure(n) })
	}
}

// Returned names the members that gossip has lost, and has found again within a time.
func (m *Member) Returned(within time.Duration) (names []string) {
	for name, at := range m.returns.Range {
		if time.Since(at.(time.Time)) < within {
			names = append(names, name.(string))
		}
	}
	return names
}

// memberCodes has the reason code of the event for each status that a member can enter. Suspect is
// no news, because a stall of this node causes it too.
var memberCodes = map[mesh.Status]reasoncode.Code{
	mesh.Alive:   reasoncode.MemberAlive,
	mesh.Suspect: reasoncode.MemberAlive,
	mesh.Dead:    reasoncode.MemberDead,
	mesh.Left:    reasoncode.MemberLeft,
}

// reportStoreProblem adds an event when the store on this node stops or resumes accepting writes,
// and returns now. Status shows the problem for as long as it lasts.
func (m *Member) reportStoreProblem(before, now string) string {
	switch {
	case before == "" && now != "":
		m.proc.Event(reasoncode.DiskUnwritable, "", "cannot write to "+m.cfg.DataDir+": "+now)
	case before != "" && now == "":
		m.proc.Event(reasoncode.DiskWritable, "", m.cfg.DataDir+" is writable again")
	}
	return now
}
