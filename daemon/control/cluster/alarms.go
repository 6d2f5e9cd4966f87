package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

// Alarms returns the current problems of this node's membership.
func (m *Member) Alarms() []status.Alarm {
	raft := m.raft.Status()
	out := append(raftAlarms(&raft, m.cfg.DataDir), m.claimantAlarms()...)
	out = append(out, m.keyFileAlarms()...)
	for _, text := range m.expiryWarnings(time.Now()) {
		out = append(out, status.Alarm{Severity: status.Warning, Kind: status.OfCertificate, Text: text})
	}
	if old := outdatedMembers(m.id.UUID(), m.peers()); len(old) > 0 {
		out = append(out, status.Alarm{Severity: status.Advice, Kind: status.OfMesh, Text: fmt.Sprintf(
			"older release on %s; until that is upgraded, no configuration can be pushed there and the cluster's key cannot be rotated", strings.Join(old, ", "))})
	}
	return out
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
		a := status.Alarm{Severity: status.Warning, Kind: status.OfMesh, Text: text}
		if s.DiskFull && text == s.DiskWarning {
			a.Kind, a.Try = status.OfStore, status.Try(status.AboutDisk, "DIRECTORY", dataDir)
		}
		out = append(out, a)
	}
	return out
}

// seedGracePeriod is how long a node may take to reach a seed.
const seedGracePeriod = 5 * time.Second

// SeedAlarms reports the seeds that are not members, because of a wrong key, a wrong address or a
// node that never existed. Seeds that once were members are reported as members instead. soleSurvivor is
// the result of Member.IsSoleSurvivor.
func SeedAlarms(view mesh.View, soleSurvivor bool, now time.Time) (out []status.Alarm) {
	hasPeers := slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool { return n.UUID != view.Self && n.Status == mesh.Alive })
	for _, s := range view.Seeds {
		host := hostOf(s.Seed)
		known := slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool {
			return n.Status != mesh.Left && (n.Addr.Addr().String() == host || n.Name == host)
		})
		if !known && !s.OK && s.Err != "" && now.Sub(s.Since) > seedGracePeriod {
			a := status.Alarm{Severity: status.Warning, Kind: status.OfMesh, Text: "no member of the cluster at " + s.Seed + ", which is listed in `join` in mesh.conf: " + s.Err}
			switch {
			case !s.Unreachable: // the seed replied, and its error says what to do
			case hasPeers || soleSurvivor: // this node does not need the seed, as after its removal
				a.Severity = status.Advice
				a.Text += "; if that node is gone permanently, take it out of `join`"
			default:
				a.Try, a.TryOn = status.Try(status.AboutSeed), host
			}
			out = append(out, a)
		}
	}
	return out
}
