package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// fencingVotes is the size from which a cluster fences by default.
const fencingVotes = 3

// voter is a node's part in the leases.
type voter struct{ Voting bool }

// awaitDefaultFence waits until a cluster that names no policy has fenced itself, and all its voters
// grant leases. Other systems have nothing to wait for.
func (y *system) awaitDefaultFence(ctx context.Context) {
	fencesItself := y.name == meshed && len(y.nodes) >= fencingVotes
	if !fencesItself {
		return
	}
	for _, n := range y.nodes {
		until(ctx, y.statusPause(), func() (bool, string) {
			s, err := n.status(ctx)
			allVote := len(s.Voters) >= fencingVotes && !slices.Contains(s.Voters, voter{Voting: false})
			return s.DefaultFence.State == "active" && allVote, fmt.Sprintf("%s is not fenced: %+v, voters %+v, %v", n.host.Name(), s.DefaultFence, s.Voters, err)
		})
	}
}

// statusPause is the time between two polls. Frequent reports on 1,000 instances would use up the
// holder's real-time budget.
func (y *system) statusPause() time.Duration {
	return max(200*time.Millisecond, time.Duration(y.setup.count())*15*time.Millisecond)
}
