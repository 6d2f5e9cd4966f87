package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// A running node stops granting leases as soon as it is removed, whereas the set of lease voters needs seconds
// between two changes. A removal therefore waits until the set can follow at once.

// AreVotersChanging reports whether the set of lease voters differs from Raft's voters, or has changed too
// recently to change again.
func (m *Member) AreVotersChanging() bool {
	state := m.raft.State()
	set, revision, _ := readVoterSet(state) // syncVoters logs the error
	if set.Version == 0 {
		return false
	}
	_, differs := set.Next(wantedVoters(m.raft.Status().Servers, nil))
	isRemoved := func(id lease.NodeID) bool { return state.Removed[link.FormatUUID(id)] }
	if differs || slices.ContainsFunc(set.Voters, isRemoved) {
		return true
	}
	if isFirstSet(state, revision) {
		return false
	}
	// changeable belongs to the set that was read before it.
	followed := m.voters.set.Load()
	changeable := m.voters.changeable.Load()
	return followed == nil || followed.Version != set.Version || changeable == nil || time.Now().Before(*changeable)
}

// awaitSteadyVoters waits until the set of lease voters can drop a node. With force, a timeout is no error.
func (m *Member) awaitSteadyVoters(ctx context.Context, name string, force bool) error {
	waiting, cancel := context.WithTimeout(ctx, status.MaxRemovalWait)
	defer cancel()
	for m.AreVotersChanging() {
		if clock.Wait(waiting, removalPoll) {
			continue
		}
		if force || ctx.Err() != nil {
			return ctx.Err()
		}
		return fmt.Errorf("%s was not removed, because the set of lease voters is still changing after %.0f s and the holders may need its vote; "+
			"repeat the command when `keepmesh status --wait 1m` succeeds, or add --force to risk an outage", name, status.MaxRemovalWait.Seconds())
	}
	return nil
}
