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
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh"
)

const removedFile = "removed"

// removal is the content of removedFile. The file stays in data_dir until a reset, because a
// removed node must never vote again.
type removal struct {
	Cluster string    `json:"cluster"`
	At      time.Time `json:"at"`
	// Served is what the cluster served when `cluster leave` ran, so that the command can be repeated
	// after it has set the configuration aside. Releases before capability 13 do not write it.
	Served []string `json:"served,omitempty"`
}

func (d *removal) text() string {
	return fmt.Sprintf("this node was removed from the cluster %s on %s; %s", d.Cluster, phrase.Minute(d.At), removalAdvice)
}

const removalAdvice = "run `keepmesh cluster leave` to take this host out for good, or `keepmesh cluster reset` to make it a new member"

// write stores the record. data_dir is private, and the daemon may run as another user than the writer.
func (d *removal) write(dataDir string) error {
	text, _ := json.Marshal(d) // strings and a time cannot fail
	return atomicfile.WriteWithMode(filepath.Join(dataDir, removedFile), text, 0o644)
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

// acceptRemoval records that this node was removed, which puts it outside at once. The session ends when
// the node has lost its vote.
func (m *Member) acceptRemoval() (err error) {
	d := &removal{Cluster: m.cfg.ClusterName, At: time.Now()}
	m.whileRunning(func() {
		if !WasRemoved(m.cfg.DataDir) {
			err = m.manager.recordRemoval(m.cfg.DataDir, d)
		}
	})
	if m.ctx.Err() != nil || m.isLeaving.Swap(true) {
		return err
	}
	m.manager.continueAlone(Excluded)
	go func() {
		m.awaitLossOfVote()
		m.manager.endRemovedSession(m, d)
	}()
	return err
}

// awaitLossOfVote keeps a removed node in Raft until the others no longer need it. Without it, the survivor
// of a pair could not commit the change of voters.
func (m *Member) awaitLossOfVote() {
	ctx, cancel := context.WithTimeout(m.ctx, removeTimeout)
	defer cancel()
	began := time.Now()
	for !m.hasLostVote(time.Since(began)) && clock.Wait(ctx, removalPoll) {
	}
}

// successorTime is how long a leader's successor usually takes to drop it. The others are asked after that.
const successorTime = time.Second

func (m *Member) hasLostVote(waited time.Duration) bool {
	s := m.raft.Status()
	isServer := s.HasServer(m.id.UUID())
	switch {
	case isServer && len(s.Servers) == 1:
		return true // nobody is left to need it
	case s.State == consensus.StateLeader:
		return false // it steps down when the change is committed
	case !isServer:
		return true
	case waited < successorTime:
		return false
	}
	// The leader may have stopped replicating to this node before it sent the change.
	verdict, _ := m.removedElsewhere()
	return verdict.Removed && !verdict.IsServer
}

// endRemovedSession ends the session of a node that was removed.
func (mgr *Manager) endRemovedSession(m *Member, d *removal) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.ctx.Err() != nil || mgr.member.Load() != m {
		return
	}
	// Requests that arrive while the session ends must not be told that the mesh is starting.
	mgr.state.Store(&meshState{Cluster: m.cfg.ClusterName, Off: d.text()})
	mgr.endSession(m, true)
	mgr.stayRemoved(d)
}

func (mgr *Manager) recordRemoval(dataDir string, d *removal) error {
	err := d.write(dataDir)
	if err != nil {
		mgr.log.Error("cannot record that this node was removed", "err", err)
	}
	return err
}

// stayRemoved keeps the mesh off until a reset.
func (mgr *Manager) stayRemoved(d *removal) {
	mgr.continueAlone(Excluded)
	mgr.setOff(d.text(), true)
}

// checkRemoved finds out whether this node was removed while it was down, or the others have
// recovered as a new cluster without it. They ignore it then, except for this query.
func (m *Member) checkRemoved() {
	if m.isLeaving.Load() {
		return
	}
	s := m.raft.Status()
	if s.Quorum {
		m.isAhead.Store(false) // it has recovered
	}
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
		var hasReply bool
		if verdict, hasReply = m.removedElsewhere(); !hasReply {
			return // isAhead stays, because its alarm advises stopping the others
		}
	}
	record := m.tenure.read()
	isAhead := record.isAheadOf(&verdict)
	m.isAhead.Store(isAhead && !s.Quorum)
	if !verdict.Removed || isAhead {
		return
	}
	switch {
	case !verdict.Rejoin:
		_ = m.acceptRemoval() // it logs the error
	case s.Removed || !s.Quorum: // if both nodes of a pair have admitted a successor, an operator chooses
		go m.manager.handleReplacement(m)
	}
}

// removedElsewhere asks a random sample of members whether they have removed this node.
func (m *Member) removedElsewhere() (verdict claimReply, hasReply bool) {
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
			return s, true
		}
		hasReply = hasReply || err == nil
	}
	return claimReply{}, hasReply
}
