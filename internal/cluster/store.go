package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// isEssential reports whether a key may be written to a full store. That is true of the cluster's
// own keys, such as the voters and the progress of a push, but not of the text of a new version.
func (mgr *Manager) isEssential(key string) bool {
	return (host.CheckUserKey(key) != nil && !versionlog.IsText(key)) || slices.Contains(mgr.essentialKeys, key)
}

// ExplainError rewords an error of the store for operators: what failed, which voters are missing,
// and what helps. alternative is advice for this particular operation, or empty.
func (m *Member) ExplainError(err error, what, alternative string) error {
	if err == nil {
		return nil
	}
	return explainStoreError(m.verifiedStatus(m.proc.MemberReports), err, what, alternative)
}

// reportsForDecision returns the reports of the other members. If one is late, it queries them again
// with long timeouts, so that a busy member does not count as lost.
func (m *Member) reportsForDecision(ctx context.Context) []status.Node {
	reports := m.proc.MemberReports(ctx)
	if !slices.ContainsFunc(reports, func(n status.Node) bool { return n.Late }) {
		return reports
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return m.proc.MemberReports(host.WithLongTimeouts(ctx))
}

// verifiedStatus is Raft's status without the voters from which query gets no report. Gossip takes
// some seconds to notice them.
func (m *Member) verifiedStatus(query func(context.Context) []status.Node) consensus.Status {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	others := query(ctx)
	s := m.raft.Status()
	m.NameServers(s.Servers)
	for v := range xslices.Refs(s.Servers) {
		if !v.Alive || !didNotReply(others, v.UUID) {
			continue
		}
		v.Alive = false
		if v.Voter && !v.Failing {
			s.Able--
		}
	}
	return s
}

// CannotWrite returns why the cluster cannot commit a write now, or "" if it can. It queries the
// voters.
func (m *Member) CannotWrite() string {
	if s := m.verifiedStatus(m.reportsForDecision); !s.Quorum || s.Able < s.Needed {
		return noLeaderReason(&s, nil)
	}
	return ""
}

// NoLeaderReason says why a cluster that is known to lack a quorum has no leader. It queries the
// voters.
func (m *Member) NoLeaderReason() string {
	s := m.verifiedStatus(m.proc.MemberReports)
	return noLeaderReason(&s, nil)
}

func explainStoreError(s consensus.Status, err error, what, alternative string) error {
	if alternative != "" {
		alternative = "; " + alternative
	}
	switch {
	case errors.Is(err, consensus.ErrNoLeader):
		return &host.StoreError{Text: what + ": " + noLeaderReason(&s, err) + alternative, Err: err}
	case errors.Is(err, consensus.ErrFull):
		return &host.StoreError{Text: what + ": " + err.Error() + "; free some space with `keepmesh cluster delete KEY`", Err: err}
	case errors.Is(err, consensus.ErrUnknownOutcome):
		return &host.StoreError{Text: what + ": the cluster's leader was lost meanwhile; the operation may still have succeeded, so check before you repeat it", Err: err}
	}
	return err
}

// noLeaderReason says why the cluster cannot commit, and which voters must come back. err is the
// store's error, or nil.
func noLeaderReason(s *consensus.Status, err error) string {
	if s.Voters > 0 && s.Able < s.Needed {
		return noQuorumReason(s)
	}
	// Drop the outer error, which only names the internal command.
	if inner := errors.Unwrap(err); errors.Is(inner, consensus.ErrNoLeader) {
		return "the cluster has " + inner.Error()
	}
	return "the cluster has no leader at the moment"
}

func noQuorumReason(s *consensus.Status) string {
	var gone []string
	for _, v := range s.Servers {
		switch {
		case !v.Voter:
		case !v.Alive:
			gone = append(gone, v.Name)
		case v.Failing:
			gone = append(gone, v.Name+" (its disk is not writable)")
		}
	}
	which := strings.Join(gone, " or ")
	switch missing := s.Needed - s.Able; {
	case missing >= len(gone):
		which = strings.Join(gone, " and ")
	case missing > 1:
		which = fmt.Sprintf("%d of %s", missing, strings.Join(gone, ", "))
	}
	reason := fmt.Sprintf("there is no quorum, %d of %d voters can write and %d are needed; bring back %s", s.Able, s.Voters, s.Needed, which)
	if s.Voters == 2 { // a recovery would lock the peer out; status names it if leases need one
		return reason
	}
	return reason + ", or, if they are lost permanently, continue without them with `keepmesh cluster recover`"
}
