package cluster

import (
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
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
	out = append(out, releaseAlarms(m.View().Nodes)...)
	if raft.Failure != "" {
		out = append(out, failureAlarm(&raft, m.cfg.DataDir, m.manager.fenced.Load()))
	}
	return out
}

// releaseAlarms reports the members that are too old for this release. All nodes use the same text, so
// that status shows one alarm.
func releaseAlarms(members []mesh.Node) []status.Alarm {
	if err := host.CheckReleases(members); err != nil {
		return []status.Alarm{status.NewAlarm(status.OfMesh, err.Error()).Because(status.CauseOlderRelease)}
	}
	return nil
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
