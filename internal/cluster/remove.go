package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// failureTolerance returns how many voters the cluster can lose with and without the given one.
// Below zero, it has no majority. The voters are queried, because gossip still counts one that has
// just died, and the last one that is needed might be removed.
func (m *Member) failureTolerance(ctx context.Context, uuid string) (with, without int) {
	now := m.raft.Status() // read first, since gossip may lose voters during the query
	with, without = now.Losses(uuid)
	others := m.reportsForDecision(ctx)
	for _, s := range now.Servers {
		if s.Voter && s.Alive && !s.Failing && didNotReply(others, s.UUID) {
			with--
			if s.UUID != uuid {
				without--
			}
		}
	}
	return with, without
}

func didNotReply(reports []status.Node, uuid string) bool {
	return slices.ContainsFunc(reports, func(n status.Node) bool { return !n.Live && n.UUID == host.PlainID(uuid) })
}

// removeTimeout is how long the command waits for Raft to drop the node.
const removeTimeout = 10 * time.Second

// remove takes a node out of the cluster. before, if not nil, runs just before the removal; if it
// fails, the node stays.
func (m *Member) remove(ctx context.Context, name string, force bool, before func(ctx context.Context, name string) error) (client.Removed, error) {
	if name == "" {
		return client.Removed{}, errors.New("no node name was given")
	}
	if m.isLeaving.Load() { // by the command that had the previous turn
		return client.Removed{}, errors.New("nothing was changed, because this node has just been removed itself; " + removalAdvice)
	}
	n, err := m.findNode(ctx, name, m.peers())
	if err != nil {
		return client.Removed{}, err
	}
	cluster := host.StatusForDecision(ctx, m.proc)
	if cluster.DelaysRemoval(n.UUID) {
		if err := m.awaitSteadyVoters(ctx, n.Name, force); err != nil {
			return client.Removed{}, err
		}
		cluster = host.StatusForDecision(ctx, m.proc)
	}
	s := m.raft.Status()
	votes := slices.ContainsFunc(s.Servers, func(x consensus.Server) bool { return x.UUID == n.UUID && x.Voter })
	out := client.Removed{Node: n.Name, UUID: n.UUID, Voters: s.Voters}
	if votes {
		out.Voters--
		out.Standby = m.standby(&cluster, &s)
	}
	if peer, _ := m.Peer(); peer.UUID == n.UUID && m.PeerIsDown(ctx) {
		return out, m.removeLostPeer(ctx, n.Name, force)
	}
	out.Before, out.After = m.failureTolerance(ctx, n.UUID)
	isRaftComplete := out.After >= 0 && out.Before == s.Voters-s.Needed
	leasesBefore, leasesAfter, leased := cluster.Tolerance(n.Name)
	if leased {
		out.Before, out.After = min(out.Before, leasesBefore), min(out.After, leasesAfter)
	}
	if out.After < 0 && out.Before >= 0 && !force {
		if isRaftComplete {
			return out, fmt.Errorf("without %s too few voters would grant leases, because the set of voters is still changing; try again in 10 s, or add --force", n.Name)
		}
		return out, fmt.Errorf("without %s the remaining live voters are no majority, so nothing could be written; first bring back or remove a voter that is down, or add --force", n.Name)
	}
	inMaintenance, err := m.handOver(ctx, &cluster, n, force, &out)
	if err != nil {
		return out, err
	}
	// Finish the removal even if the caller goes away.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	if before != nil {
		err = before(ctx, n.Name)
	}
	if err == nil {
		err = m.raft.Remove(ctx, n.UUID)
	}
	if m.isRemoved(n.UUID) {
		err = nil // it succeeded, even if the reply was lost
	}
	if errors.Is(err, consensus.ErrUnknownOutcome) {
		return out, &host.StoreError{Text: n.Name + " may or may not have been removed, because the cluster's leader was lost meanwhile; run the same command again, which reports no such node if it was", Err: err}
	}
	if err != nil {
		if inMaintenance {
			m.manager.EndRemovalMaintenance(ctx, n.Name)
		}
		return out, m.ExplainError(err, n.Name+" cannot be removed", "")
	}
	m.keys.noteRemoved(n.Name)
	m.reportRemoval(n.Name, " was removed from the cluster")
	isSelf := n.UUID == m.id.UUID()
	ctx = context.WithoutCancel(ctx) // each wait has its own limit
	switch {
	case isSelf:
		out.Recorded = m.acceptRemoval() == nil
	case isRunning(&cluster, n.UUID):
		out.Recorded = m.notifyRemoved(ctx, n.UUID, n.Addr)
	}
	if err := m.awaitDrop(ctx, &n, &out); err != nil {
		return out, err
	}
	if leased {
		out.After = min(out.After, leasesAfter)
	}
	if isSelf {
		<-m.ctx.Done() // the caller may stop this node next; awaitLossOfVote limits the wait
	}
	return out, nil
}

// standby returns the name of a running node that will be promoted when a voter is removed, or "".
func (m *Member) standby(cluster *status.Status, raft *consensus.Status) string {
	if raft.Voters%2 == 0 {
		return "" // an odd number remains, so one more voter adds no tolerance
	}
	nodes := m.raft.State().Nodes
	for _, s := range raft.Servers {
		if !s.Voter && !s.Failing && nodes[s.UUID].Role != consensus.Observer && isRunning(cluster, s.UUID) {
			return nodes[s.UUID].Name
		}
	}
	return ""
}

// IsRemoving reports whether a node, which may be this one, is marked as removed but is still in Raft. It is
// safe on nil.
func (m *Member) IsRemoving() bool {
	if m == nil {
		return false
	}
	return m.isLeaving.Load() || slices.ContainsFunc(m.raft.Status().Servers, func(s consensus.Server) bool { return m.isRemoved(s.UUID) })
}

// isRunning reports whether a member has replied to the query for the cluster's status.
func isRunning(s *status.Status, uuid string) bool {
	return slices.ContainsFunc(s.Members, func(x status.Member) bool { return x.UUID == uuid && x.Status == status.MemberAlive })
}

// awaitDrop waits until Raft has dropped a removed node, and records the voters that remain.
func (m *Member) awaitDrop(ctx context.Context, n *consensus.NodeRecord, out *client.Removed) error {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout-time.Second) // a node that removes itself must still be in Raft then
	defer cancel()
	for {
		s := m.raft.Status()
		if s.State != consensus.StateDown && !s.HasServer(n.UUID) {
			if n.UUID != m.id.UUID() { // a removed node no longer sees which voters are alive
				out.Voters, out.After = s.Voters, s.Able-s.Needed
			}
			return nil
		}
		if m.ctx.Err() != nil { // this node has removed itself
			return nil
		}
		if !clock.Wait(ctx, removalPoll) {
			return fmt.Errorf("%s is marked as removed but still has its vote; it loses the vote automatically when a majority of the others is back", n.Name)
		}
	}
}
