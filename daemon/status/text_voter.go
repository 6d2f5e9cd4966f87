package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Tolerance returns how many voters the leases of the present holders can lose, now and after the
// node named removed has left the cluster. A negative number means that they have no majority. ok
// is false if no lease is in use.
func (s *Status) Tolerance(removed string) (before, after int, ok bool) {
	if len(s.Voters) == 0 {
		return 0, 0, false
	}
	voters, usable := s.votersWithout(removed)
	return s.Quorum.FailureTolerance, usable - voters/2 - 1, true
}

// votersWithout counts the lease voters that remain after a removal, and those of them that the holders can use.
func (s *Status) votersWithout(removed string) (voters, usable int) {
	needsLease := func(node string) bool {
		return node != removed && slices.ContainsFunc(s.Instances, func(i Instance) bool {
			return i.Owner == node || i.Failover != nil && i.Failover.Successor == node
		})
	}
	for _, v := range s.Voters {
		if v.Node != removed {
			voters++
			usable += phrase.Bit(v.Running && !slices.ContainsFunc(v.UnreachableFrom, needsLease))
		}
	}
	return voters, usable
}

// rescuingStandbys returns the running members that grant no leases yet, if the leases survive a failure once
// those vote in place of a removed node.
func (s *Status) rescuingStandbys(removed string) (names []string) {
	for _, m := range s.Members {
		votes := slices.ContainsFunc(s.Voters, func(v Voter) bool { return v.Node == m.Name })
		if m.mayVote() && !votes && m.Name != removed {
			names = append(names, m.Name)
		}
	}
	voters, usable := s.votersWithout(removed)
	for added := 1; added <= len(names); added++ {
		isOdd := (voters+added)%2 == 1 // the cluster promotes no node to reach an even number
		if isOdd && usable+added > (voters+added)/2+1 {
			return names
		}
	}
	return nil
}

// mayVote reports whether a member runs, and is a voter or can become one.
func (m *Member) mayVote() bool { return m.Status == MemberAlive && m.Role != string(config.Observer) }

// MaxRemovalWait is how long the removal of a node waits for the set of lease voters.
const MaxRemovalWait = 30 * time.Second

// DelaysRemoval reports whether the removal of a member has to wait for the set of lease voters. A standby
// waits too, because the set may be about to gain it. Without a majority, the removal fails anyway.
func (s *Status) DelaysRemoval(uuid string) bool {
	mayVote := slices.ContainsFunc(s.Members, func(m Member) bool { return m.UUID == uuid && m.mayVote() })
	return s.Quorum.VotersChanging && s.Quorum.Alive > s.Quorum.Voters/2 && mayVote
}

// Pending lists what keeps the cluster from being ready for the next step of a rolling upgrade:
// every warning, and every voter that does not vote.
func (s *Status) Pending() (out []string) {
	for n := range s.Alarms {
		if a := &s.Alarms[n]; a.Severity.Code() > 0 && !a.IsUpcoming && !KindOf(a.Kind).AllowsUpgrade {
			out = append(out, a.String())
		}
	}
	if q := &s.Quorum; s.Cluster != "" && (!q.Have || q.Leader == "") && len(out) == 0 {
		out = append(out, "the cluster has no leader yet")
	}
	if text := s.missingSeeds(); text != "" && s.Quorum.Expected > 0 {
		out = slices.Insert(slices.DeleteFunc(out, func(other string) bool { return other == text }), 0, text) // the cause comes first
	}
	for _, m := range s.Members {
		if m.Status == MemberSuspect && len(out) == 0 {
			out = append(out, m.Name+" is unreachable")
		}
	}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Fencing.Policy == config.PolicyQuorum && len(s.Voters) == 0 && len(out) == 0 {
			out = append(out, "the cluster has not agreed on its voters yet")
		}
		for _, p := range i.Places(s) {
			if text := i.startingText(&p); text != "" && !slices.Contains(out, text) {
				out = append(out, text)
			}
		}
	}
	out = append(out, s.MissingVotes()...)
	if reason := cmp.Or(s.Quorum.Settling, s.Quorum.Awaited); reason != "" && len(out) == 0 {
		out = append(out, reason)
	}
	if s.DefaultFence.State == FencePending && len(out) == 0 {
		out = append(out, "fencing is about to begin")
	}
	if s.DefaultFence.State == FenceEnding && len(out) == 0 {
		out = append(out, "fencing is about to end")
	}
	return out
}

// missingSeeds returns the alarm about seeds that have not joined, or "".
func (s *Status) missingSeeds() string {
	if at := slices.IndexFunc(s.Alarms, func(a Alarm) bool { return a.Cause == CauseSeedMissing }); at >= 0 {
		return s.Alarms[at].String()
	}
	return ""
}

// MissingVotes lists the voters that do not vote on leases yet. A failover may have to wait for them.
func (s *Status) MissingVotes() (out []string) {
	if count := len(s.Voters); count > 0 && count < s.Quorum.Voters {
		out = append(out, fmt.Sprintf("only %d of %d voters grant leases so far, and one is added every 8 s", count, s.Quorum.Voters))
	}
	for _, v := range s.Voters {
		switch {
		case v.Voting:
		case len(v.UnreachableFrom) > 0:
			out = append(out, fmt.Sprintf("voter %s does not reply to %s on the peer link", v.Node, phrase.Listed(v.UnreachableFrom)))
		case v.WaitMS > 0:
			out = append(out, fmt.Sprintf("%s has just started and votes in %.1f s", v.Node, float64(v.WaitMS)/1000))
		default:
			out = append(out, v.Node+" does not vote")
		}
	}
	return out
}

// QuorumPairText warns about fencing_policy quorum with two voters, and names both remedies.
const QuorumPairText = "With fencing_policy quorum and only two voters, no node serves if either one stops. " +
	"Add a witness with `keepmesh cluster invite --role witness`, or use fencing_policy availability"

// startingText says why a node that has just started cannot take the instance over yet, or returns "".
func (i *Instance) startingText(p *Peer) string {
	switch {
	case p.RouterState() == ipc.Init:
		return i.Name + " is still starting on " + p.Node
	case p.StartupDelayMS > 0:
		return p.Node + " is " + InStartupDelay(p.StartupDelayMS)
	case p.AwaitsChecks:
		return p.Node + " is waiting for the first checks of its real servers"
	}
	return ""
}
