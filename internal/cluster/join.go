package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// found makes this running node the first one of a new cluster.
func (mgr *Manager) found(ctx context.Context, q client.Invite) (*Member, error) {
	n, err := mgr.newEnrolment()
	if err != nil {
		if off := mgr.Unavailable(); !errors.Is(off, host.ErrNoMesh) {
			err = off
		}
		return nil, err
	}
	if err := n.found(q); err != nil {
		return nil, err
	}
	return mgr.awaitMember(ctx)
}

// join makes this running node a member of the cluster that a token names.
func (mgr *Manager) join(ctx context.Context, q client.Join) (*Member, error) {
	n, err := mgr.newEnrolment()
	if err != nil {
		return nil, err
	}
	n.ownFile = mgr.hooks.OwnFile()
	if err := n.join(ctx, q); err != nil {
		return nil, err
	}
	return mgr.awaitMember(ctx)
}

// newEnrolment checks that this node may write a mesh.conf.
func (mgr *Manager) newEnrolment() (*enrolment, error) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	_, err := os.Stat(mgr.path)
	switch {
	case mgr.cfg != nil && WasRemoved(mgr.cfg.DataDir):
		return nil, fmt.Errorf("this node was removed from the cluster %s, but still has its files; run `keepmesh cluster leave` here, then repeat this command", mgr.cfg.ClusterName)
	case mgr.cfg != nil && mgr.cfg.Fault == "":
		return nil, fmt.Errorf("this node is already a member of the cluster %s; run `keepmesh cluster leave` here, then repeat this command. "+
			"To be a witness of another cluster as well, join with --witness NAME", mgr.cfg.ClusterName)
	case mgr.path == "":
		return nil, errors.New("this daemon reads no mesh.conf; start it with `keepmesh run`, or with --mesh FILE")
	case err == nil && mgr.cfg != nil:
		return nil, fmt.Errorf("%s; fix the file or move it away", mgr.cfg.Fault)
	case err == nil:
		return nil, fmt.Errorf("%s exists but is not loaded; run `keepmesh reload` or move the file away", mgr.path)
	}
	snap := mgr.proc.LastSnapshot()
	n := &enrolment{path: mgr.path, virtual: map[string]bool{}, heartbeats: heartbeatsOf(&snap), peerLinkPort: snap.WirePort}
	for i := range xslices.Refs(snap.Instances) {
		for vip := range i.Addresses {
			ip, _, _ := strings.Cut(vip, "/")
			n.virtual[ip] = true
		}
		n.advertSources = append(n.advertSources, i.Source)
	}
	return n, nil
}

// joinTimeout bounds each phase in which a new member starts and finds its cluster.
const joinTimeout = 30 * time.Second

// awaitMember triggers a reload of the new mesh.conf and waits for the mesh to start.
func (mgr *Manager) awaitMember(ctx context.Context) (*Member, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	mgr.proc.RequestReload()
	for {
		if m := mgr.member.Load(); m != nil {
			return m, nil
		}
		if !clock.Wait(ctx, 20*time.Millisecond) {
			if err := mgr.Unavailable(); !errors.Is(err, host.ErrNoMesh) {
				return nil, fmt.Errorf("mesh.conf is written, and this node will join as soon as it can: %w", err)
			}
			return nil, errors.New("mesh.conf is written but not loaded yet; `keepmesh reload` loads it or reports why it cannot")
		}
	}
}

// promotionTimeout is how long the third node waits for its vote, without which the cluster
// survives no loss.
const promotionTimeout = 3 * time.Second

// awaitJoined waits until the store lists this node and the cluster has a quorum.
func (m *Member) awaitJoined(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for began := time.Now(); ; {
		s := m.raft.Status()
		votes := slices.ContainsFunc(s.Servers, func(x consensus.Server) bool { return x.Voter && x.UUID == m.id.UUID() })
		awaitsVote := s.Voters == 2 && m.cfg.Role != config.Observer && !votes
		if _, entered := m.raft.State().Nodes[m.id.UUID()]; entered && s.Quorum && (!awaitsVote || time.Since(began) > promotionTimeout) {
			return nil
		}
		if !clock.Wait(ctx, 20*time.Millisecond) {
			return fmt.Errorf("this node was admitted and will join as soon as the cluster has a leader that reaches it at %s; see `keepmesh status`", m.port.Addrs()[0])
		}
	}
}
