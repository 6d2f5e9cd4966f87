package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/internal/atomicfile"
	"github.com/keepmesh/keepmesh/mesh"
)

const removedFile = "removed"

// removal is the content of removedFile. The file stays in data_dir until a reset, because a
// removed node must never vote again.
type removal struct {
	Cluster string    `json:"cluster"`
	At      time.Time `json:"at"`
}

func (d *removal) text() string {
	return fmt.Sprintf("this node was removed from the cluster %s on %s; run `keepmesh cluster reset` to make it a new member", d.Cluster, d.At.Format("2006-01-02 15:04"))
}

// readRemoval returns nil unless the node was removed. A damaged file still counts.
func readRemoval(dir string) *removal {
	text, err := os.ReadFile(filepath.Join(dir, removedFile))
	if err != nil {
		return nil
	}
	d := new(removal)
	if json.Unmarshal(text, d) != nil {
		return &removal{}
	}
	return d
}

// WasRemoved reports whether the node with this data_dir knows that it was removed from its cluster.
func WasRemoved(dataDir string) bool { return readRemoval(dataDir) != nil }

// handleRemoval records that this node was removed, and ends its session.
func (mgr *Manager) handleRemoval(m *Member) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.ctx.Err() != nil || mgr.member.Load() != m {
		return
	}
	d := mgr.recordRemoval(m.cfg)
	// Requests that arrive while the session ends must not be told that the mesh is starting.
	mgr.state.Store(&meshState{Cluster: m.cfg.ClusterName, Off: d.text()})
	mgr.endSession(m, true)
	mgr.stayRemoved(d)
}

func (mgr *Manager) recordRemoval(cfg *host.SessionConfig) *removal {
	d := &removal{Cluster: cfg.ClusterName, At: time.Now()}
	text, _ := json.Marshal(d) // a string and a time cannot fail
	if err := atomicfile.Write(filepath.Join(cfg.DataDir, removedFile), text); err != nil {
		mgr.log.Error("cannot record that this node was removed", "err", err)
	}
	return d
}

// stayRemoved keeps the mesh off until a reset.
func (mgr *Manager) stayRemoved(d *removal) {
	mgr.continueAlone(true)
	mgr.setOff(d.text(), true)
}

// checkRemoved finds out whether this node was removed while it was down, or the others have
// recovered as a new cluster without it. They ignore it then, except for this query.
func (m *Member) checkRemoved() {
	s := m.raft.Status()
	alive, foreign := 1, 0
	knowsCluster := s.State != consensus.StateForming
	for _, p := range m.peers() {
		knowsCluster = knowsCluster || p.Local.Bootstrapped
		if p.Alive {
			alive++
			if p.Local.Bootstrapped && s.ClusterID != "" && p.Local.ClusterID != "" && p.Local.ClusterID != s.ClusterID {
				foreign++
			}
		}
	}
	hasLeader := s.State == consensus.StateLeader || (s.LastContact >= 0 && s.LastContact < 4*RaftHeartbeat)
	var verdict claimReply
	switch {
	case s.Removed:
		verdict = m.removalReply(m.id.UUID())
	case !knowsCluster:
		return
	case hasLeader && rand.IntN(alive) >= 3*foreign: // sample, so that one foreign node does not make everybody ask
		return
	default:
		verdict = m.removedElsewhere()
	}
	record := m.tenure.read()
	m.isAhead.Store(record.isAheadOf(&verdict))
	if !verdict.Removed || m.isAhead.Load() {
		return
	}
	switch {
	case !verdict.Rejoin:
		go m.manager.handleRemoval(m)
	case s.Removed || !s.Quorum: // if both nodes of a pair have admitted a successor, an operator chooses
		go m.manager.handleReplacement(m)
	}
}

// removedElsewhere asks a random sample of members whether they have removed this node.
func (m *Member) removedElsewhere() claimReply {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	transport := m.port.HTTPTransport()
	defer transport.CloseIdleConnections()
	view := m.mesh.View()
	others := slices.DeleteFunc(view.Nodes, func(n mesh.Node) bool { return n.UUID == view.Self })
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for s, err := range host.AsCompleted(others[:min(len(others), host.MaxFanOut)], func(n mesh.Node) (claimReply, error) {
		return host.Get[claimReply](ctx, transport, n.Addr.String(), claimPath)
	}) {
		if err == nil && s.Removed {
			return s
		}
	}
	return claimReply{}
}
