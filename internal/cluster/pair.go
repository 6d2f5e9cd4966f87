package cluster

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Peer returns the other voter, if this node is one of exactly two.
func (m *Member) Peer() (consensus.Server, bool) {
	s := m.raft.Status()
	others := slices.DeleteFunc(s.Servers, func(x consensus.Server) bool { return !x.Voter || x.UUID == m.id.UUID() })
	if s.Voters != 2 || len(others) != 1 {
		return consensus.Server{}, false
	}
	m.NameServers(others)
	return others[0], true
}

// PeerName returns the name of Member.Peer, or "".
func (mgr *Manager) PeerName() string {
	m := mgr.Member()
	if m == nil {
		return ""
	}
	peer, _ := m.Peer()
	return peer.Name
}

// HasLeft reports whether the cluster has a quorum, and no node of this name.
func (mgr *Manager) HasLeft(name string) bool {
	m := mgr.Member()
	if m == nil || !m.raft.Status().Quorum || !m.raft.CaughtUp() {
		return false
	}
	return len(withName(m.knownNodes(m.peers()), name)) == 0
}

// peerGrace is how long the peer may need to restart, or to be found after this node's start.
const peerGrace = 2 * time.Second

// PeerIsDown reports whether this node is one of two voters, and the other is unreachable.
func (m *Member) PeerIsDown(ctx context.Context) bool {
	for deadline := time.Now().Add(peerGrace); ; {
		peer, isPair := m.Peer()
		switch {
		case !isPair, peer.Alive && m.replies(ctx, &peer):
			return false
		case !peer.Alive && time.Since(m.began) > peerGrace, time.Now().After(deadline):
			return true
		case !clock.Wait(ctx, peerGrace/20):
			return false
		}
	}
}

// replies reports whether the daemon of a server accepts a connection.
func (m *Member) replies(ctx context.Context, s *consensus.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	addr := s.Addr
	if n, ok := m.mesh.View().Find(s.UUID); ok {
		addr = n.Addr.String()
	}
	conn, err := m.port.DialNode(ctx, link.API, addr, s.UUID)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// replaceReinstalledPeer recovers a pair whose other node has returned without its state. In a larger
// cluster the leader replaces such a node. No write is lost, because each one needed this node.
func (m *Member) replaceReinstalledPeer() {
	if s := m.raft.Status(); s.Quorum || len(s.Servers) != 2 || m.raft.Recovering() {
		return
	}
	lost, isPair := m.Peer()
	if !isPair || !isReinstalled(&lost, m.id.UUID(), m.peers()) {
		return
	}
	if err := m.raft.RecoverReinstalled(lost.UUID); err != nil {
		m.manager.quiet.Log(m.log, slog.LevelError, "reinstalled", "cannot admit the reinstalled node, will retry", "node", lost.Name, "err", err)
		return
	}
	m.proc.Event(reasoncode.ClusterRecovered, "", lost.Name+" has returned without its state; the cluster continues with the state of "+m.cfg.NodeName+" and admits it as a new member")
}

// removeLostPeer removes the other voter of a pair while it is down, which takes a recovery.
func (m *Member) removeLostPeer(ctx context.Context, name string, force bool) error {
	if !force {
		return &host.StoreError{Err: consensus.ErrNoLeader, Text: name + " cannot be removed, because there is no quorum without it; " +
			"if it is off and will not return with its disk, add --force, which does the same as `keepmesh cluster recover`"}
	}
	if _, err := m.recover(ctx); err != nil {
		return err
	}
	return m.invitations.forgetGuest(ctx, name)
}

// isReinstalled reports whether a node without state has the name and address of a lost voter, while
// no live node except self has any state.
func isReinstalled(lost *consensus.Server, self string, peers []consensus.Peer) (found bool) {
	for _, p := range peers {
		switch {
		case !p.Alive || p.UUID == self:
		case p.UUID == lost.UUID || p.Local.ClusterID != consensus.Blank:
			return false
		case p.Name == lost.Name && p.Addr == lost.Addr:
			found = true
		}
	}
	return found
}
