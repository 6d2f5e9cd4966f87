package cloud

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// This file chooses the successor of a planned move by the members' replies, because gossip lags.

// candidate is a member's reply.
type candidate struct {
	*member              // nil unless it is available and has the instances
	state   availability // whether it has replied
}

// candidate queries a member.
func (s *Service) candidate(ctx context.Context, u *unit, node mesh.Node) candidate {
	there, err := s.report(ctx, node.Name)
	c := candidate{state: availabilityBy(&there, err)}
	if c.state != available {
		return c
	}
	if state, err := s.stateOf(ctx, node.Name); err == nil {
		node.Digest.Wire.Cloud = state.Ends
	}
	node.Status = mesh.Alive
	node.Digest.Instances = nil
	for n := range there.Instances {
		i := &there.Instances[n]
		source, _ := netip.ParseAddr(i.Source) // without one it loses a tie
		node.Digest.Instances = append(node.Digest.Instances, mesh.Instance{
			Name: i.Name, Interface: i.Interface, State: i.State, Since: i.Since, Effective: i.Effective, Source: source, Verdict: i.Verdict,
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.member = u.memberOf(&node)
	return c
}

// namedSuccessor returns the member that a request names, or why it cannot get the addresses.
func (s *Service) namedSuccessor(ctx context.Context, u *unit, want *request) (*member, error) {
	nodes := s.host.Members()
	c := candidate{state: unreachable}
	if at := slices.IndexFunc(nodes, func(n mesh.Node) bool { return n.Name == want.to }); at >= 0 {
		c = s.candidate(ctx, u, nodes[at])
	}
	var reason string
	switch {
	case c.state != available:
		reason = "is unreachable"
	case c.member == nil:
		reason = "does not have this instance"
	case c.Ready || want.isForced:
		return c.member, nil
	case slices.Contains(c.targets, ""):
		reason = "has not reported its ID at the provider; it may be unable to reach the provider, or run an older keepmesh"
	default:
		reason = "could not keep it, because it cannot reach the provider or was refused a move; see keepmesh status"
	}
	return nil, fmt.Errorf("the provider was not asked to move %s: %s %s", u.name, want.to, reason)
}

// bestSuccessor returns the best member that can get the addresses, or nil. isPending reports that
// another one cannot yet, as while it starts.
func (s *Service) bestSuccessor(ctx context.Context, u *unit, except []string) (best *member, isPending bool) {
	nodes := slices.DeleteFunc(slices.Clone(s.host.Members()), func(n mesh.Node) bool {
		return n.Role == mesh.Witness || slices.Contains(except, n.Name)
	})
	for _, c := range host.Parallel(nodes, func(n mesh.Node) candidate { return s.candidate(ctx, u, n) }) {
		switch {
		case c.member == nil || !c.Ready || !c.spare:
			isPending = isPending || c.state != stopping
		case best == nil || c.goesBefore(best):
			best = c.member
		}
	}
	return best, isPending
}

// choose returns the successor for a request, or an error and whether waiting may help. Until isLate, a
// last resort does not get the addresses while another member is pending.
func (s *Service) choose(ctx context.Context, u *unit, want *request, isLate bool) (to *member, mayWait bool, err error) {
	if want.to != "" {
		to, err = s.namedSuccessor(ctx, u, want)
		return to, true, err
	}
	to, isPending := s.bestSuccessor(ctx, u, want.refused)
	if to == nil || (!to.Able && isPending && !isLate) {
		return nil, isPending, fmt.Errorf("the provider cannot move %s to any other node; see keepmesh explain %s", u.name, u.parts[0].Instance.Instance)
	}
	return to, true, nil
}
