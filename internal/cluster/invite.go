package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// maxSeeds limits the member addresses in a token and in a new mesh.conf.
const maxSeeds = 5

// invite creates an invitation for a request that has passed checkInvite. It bootstraps the cluster
// first if that has not happened yet.
func (m *Member) invite(ctx context.Context, q client.Invite, by string) (client.Invited, error) {
	if s := m.raft.Status(); s.State == consensus.StateForming {
		if err := m.raft.Bootstrap(); err != nil {
			return client.Invited{}, err
		}
	}
	pin, err := m.id.Pin()
	if err != nil {
		return client.Invited{}, err
	}
	t := token{Addrs: m.seeds(), Pin: pin}
	x := m.invitations.issue(&t, &q, by)
	invited := client.Invited{ID: t.ID, Addr: t.Addrs[0], Until: x.Until, Uses: x.Uses, Role: x.Role}
	if own := m.port.Addrs(); len(own) > 1 {
		invited.SecondAddr = own[1].String()
	}
	if m.isLastOfPair(ctx) {
		t.Addrs = t.Addrs[:1] // only this node knows the invitation
		m.invitations.addPending(t.ID, x)
	} else if err := m.invitations.add(ctx, t.ID, x); err != nil {
		return client.Invited{}, err
	}
	invited.Token = t.String()
	invited.AddsThirdVote = m.addsThirdVote(ctx, x)
	return invited, nil
}

// namedPolicy returns the fencing policy that this node's mesh.conf names, or "".
func (m *Member) namedPolicy() string {
	if !m.LatestConfig().NamesPolicy() {
		return ""
	}
	return m.manager.hooks.OwnPolicy()
}

// addsThirdVote reports whether an invitation can give the cluster its third vote, and with it the fence.
func (m *Member) addsThirdVote(ctx context.Context, x *invitation) bool {
	if x.Role == string(config.Observer) || m.isLastOfPair(ctx) {
		return false
	}
	f := m.proc.Status(ctx).DefaultFence
	votes := max(f.Votes, 1) // a new cluster has not stored its first member yet
	isDeclined := f.State == status.FenceDeclined || m.namedPolicy() == config.PolicyAvailability
	return !isDeclined && votes < status.FencingVotes && votes+x.Uses >= status.FencingVotes
}

// isLastOfPair reports whether the cluster's only other node is a voter that is unreachable.
func (m *Member) isLastOfPair(ctx context.Context) bool {
	return len(m.raft.Status().Servers) == 2 && m.PeerIsDown(ctx)
}

func (m *Member) seeds() []string {
	out := []string{m.port.Addrs()[0].String()}
	view := m.mesh.View()
	for _, n := range view.Nodes {
		if n.UUID != view.Self && n.Status == mesh.Alive && len(out) < maxSeeds {
			out = append(out, n.Addr.String())
		}
	}
	return out
}

// handleJoin serves a joinRequest and returns a joinResponse. Anybody may send one, so the errors
// say nothing about the members until the secret has been checked.
func (m *Member) handleJoin(ctx context.Context, request []byte) (any, error) {
	n, err := parseJoinRequest(request)
	if err != nil {
		return nil, err
	}
	if err := m.checkReachable(ctx, n); err != nil {
		return nil, err
	}
	if err := m.invitations.storePending(ctx, n, m.replaceLostPeer); err != nil {
		return nil, err
	}
	var replaced consensus.NodeRecord
	x, err := m.invitations.consume(ctx, n, func(x *invitation) (err error) {
		if replaced, err = m.checkJoin(ctx, n); err != nil {
			return err
		}
		role := config.Role(x.Role)
		return errors.Join(m.checkKeepsAddresses(ctx, n, role), m.checkSuitsFence(ctx, n, role, replaced.UUID))
	})
	if refusal, isRefused := refusalFor(err); isRefused {
		return refusal, nil
	}
	if errors.Is(err, errUnknownInvitation) {
		m.manager.quiet.Log(m.log, slog.LevelWarn, "invitation", "rejected a host with an invalid invitation", "name", n.Name)
	}
	if err != nil {
		return nil, err
	}
	if replaced.UUID != "" {
		if _, err := m.remove(ctx, replaced.UUID, false, nil); err != nil && !m.isRemoved(replaced.UUID) {
			return nil, fmt.Errorf("replacing %s: %w", n.Replaces, err)
		}
	}
	keys, err := m.keys.keysFor(n.Name)
	if err != nil {
		return nil, err
	}
	fencing := m.LatestConfig().Fencing
	fencing.Policy = m.namedPolicy() // in the new mesh.conf, a default would outlast the third vote
	m.proc.Event(reasoncode.MemberInvited, "", n.Name+" was admitted by invitation "+n.ID)
	return joinResponse{
		Cluster: m.cfg.ClusterName, Keys: keys, Port: m.cfg.Port, Seeds: m.seeds(), Role: x.Role,
		Policy: fencing.Policy, IsPolicyNamed: fencing.Policy != "", OnLoss: fencing.OnMeshLoss, Operator: m.cfg.TLS.CA != "", Size: m.statedSize(),
	}, nil
}

// checkJoin checks a request against the current members. It returns the node that has to be
// removed for the new one, if there is any.
func (m *Member) checkJoin(ctx context.Context, n *joinRequest) (replaced consensus.NodeRecord, err error) {
	for _, p := range m.peers() {
		if p.Name == n.Name && p.Alive {
			return replaced, fmt.Errorf("the name %q is in use by the live node %s; choose another with --name", n.Name, p.Addr)
		}
	}
	if n.Replaces == "" {
		return replaced, nil
	}
	if replaced, err = m.findNode(ctx, n.Replaces, m.peers()); err != nil && !m.invitations.hasReplaced(n) && !m.wasMember(n.Replaces) {
		return replaced, err
	}
	if slices.ContainsFunc(m.peers(), func(p consensus.Peer) bool { return p.UUID == replaced.UUID && p.Alive }) {
		return replaced, fmt.Errorf("%s is alive and cannot be replaced; stop it first", n.Replaces)
	}
	return replaced, nil
}

// replaceLostPeer removes the unreachable peer of a pair, if a joining host replaces it or has its name.
// It does nothing in any other cluster.
func (m *Member) replaceLostPeer(ctx context.Context, n *joinRequest) error {
	if !m.isLastOfPair(ctx) {
		return nil
	}
	peer, _ := m.Peer()
	replacesPeer := n.Replaces == peer.Name || (n.Replaces == "" && n.Name == peer.Name)
	switch {
	case n.Name == m.cfg.NodeName:
		return fmt.Errorf("the name %q is in use by a live node; choose another with --name", n.Name)
	case !replacesPeer:
		return fmt.Errorf("cannot add a third node while %s is unreachable; bring it back, or add `--replace %[1]s` if it is gone for good", peer.Name)
	}
	return m.removeLostPeer(ctx, peer.Name, true)
}
