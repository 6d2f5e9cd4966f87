package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// Alarms returns the current problems of this node's membership.
func (m *Member) Alarms() []status.Alarm {
	raft := m.raft.Status()
	out := append(raftAlarms(&raft, m.cfg.DataDir), m.claimantAlarms()...)
	out = append(out, m.manager.keyFileAlarms()...)
	if advice := m.sizeAdvice.Load(); advice != nil {
		out = append(out, *advice)
	}
	if m.isAhead.Load() && !raft.Quorum {
		out = append(out, status.NewAlarm(status.OfMesh, aheadText(m.cfg.NodeName)).Because(status.CauseNewerRelease))
	}
	if alarm := m.renewalAlarm.Load(); alarm != nil {
		out = append(out, *alarm)
	}
	out = append(out, m.expiryAlarms(time.Now())...)
	if old := outdatedMembers(m.id.UUID(), m.peers()); len(old) > 0 {
		out = append(out, status.NewAlarm(status.OfMesh, fmt.Sprintf(
			"older release on %s; until that is upgraded, no configuration can be pushed there and the cluster's key cannot be rotated", strings.Join(old, ", "))).
			As(status.Advice))
	}
	if raft.Failure != "" {
		out = append(out, failureAlarm(&raft, m.cfg.DataDir, m.manager.fenced.Load()))
	}
	return out
}

// failureAlarm reports that Raft is down on this node.
func failureAlarm(s *consensus.Status, dataDir string, isFenced bool) status.Alarm {
	impact := "addresses are not affected"
	if isFenced {
		impact = "so after a restart it may get no lease under fencing_policy quorum"
	}
	a := status.NewAlarm(status.OfStore, "replication to this node has stopped, "+impact+": "+s.Failure)
	if s.StoredName != "" {
		return a // the disk is fine
	}
	return a.WithTry(status.Try(status.AboutDisk, "DIRECTORY", dataDir))
}

// outdatedMembers returns the names of the live members before capability 2. Only the
// up-to-date member with the lowest UUID gets a result, so that the alarm is raised once.
func outdatedMembers(self string, peers []consensus.Peer) (names []string) {
	reporter := ""
	for _, p := range peers {
		switch {
		case !p.Alive || !p.Local.Bootstrapped:
		case p.Local.Protocol < consensus.Protocol:
			names = append(names, p.Name)
		case reporter == "" || p.UUID < reporter:
			reporter = p.UUID
		}
	}
	if reporter != self {
		return nil
	}
	slices.Sort(names)
	return names
}

func raftAlarms(s *consensus.Status, dataDir string) (out []status.Alarm) {
	for _, text := range s.Warnings {
		a := status.NewAlarm(status.OfMesh, text)
		if s.DiskFull && text == s.DiskWarning {
			a.Kind, a.Try = status.OfStore, status.Try(status.AboutDisk, "DIRECTORY", dataDir)
		}
		out = append(out, a)
	}
	return out
}
