package push

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

// voterTimeout is how long a push waits for new voters. One is added every 8 s, up to seven.
const voterTimeout = 50 * time.Second

// usesLeases reports whether a configuration has an address under fencing_policy quorum.
func (c *Pusher) usesLeases(model *config.Config) bool {
	return model != nil && slices.Contains(slices.Collect(maps.Values(c.set.Leased(model))), true)
}

// startsLeases reports whether an existing address comes under fencing_policy quorum.
func (c *Pusher) startsLeases(running, next *config.Config) bool {
	leased := c.set.Leased(next)
	for address, wasLeased := range c.set.Leased(running) {
		if leased[address] && !wasLeased {
			return true
		}
	}
	return false
}

// pairWarnings warns about fencing_policy quorum in a cluster with two voters.
func (c *Pusher) pairWarnings(next *config.Config) []client.ConfigProblem {
	others := slices.DeleteFunc(c.host.Members(), func(n mesh.Node) bool { return n.Role == mesh.Observer })
	staysPair := c.set.Store.Status().Voters <= 2 && len(others) == 1
	if !staysPair || !c.usesLeases(next) {
		return nil
	}
	return []client.ConfigProblem{warning("%s", status.QuorumPairText)}
}

// checkVoters returns an error unless every reachable node is ready for leases.
func (c *Pusher) checkVoters(ctx context.Context) error {
	for _, r := range c.reports(ctx, pollTime, c.present(nil), configOrder{Brief: true, Votes: true}) {
		if r.NotVoting != "" {
			return fmt.Errorf("%s is not ready for fencing_policy quorum, because %s", r.Node, r.NotVoting)
		}
	}
	return nil
}

// awaitVoters delays a push that turns on fencing_policy quorum until the voters can grant leases.
// A holder that gets no lease would release its addresses.
func (c *Pusher) awaitVoters(ctx context.Context, checks []client.ConfigCheck) error {
	if !slices.ContainsFunc(checks, func(x client.ConfigCheck) bool { return x.StartsLeases }) {
		return nil
	}
	deadline := time.Now().Add(voterTimeout)
	for {
		err := c.checkVoters(ctx)
		if err == nil {
			return ctx.Err()
		}
		if time.Now().After(deadline) || !clock.Wait(ctx, pollInterval) {
			return fmt.Errorf("%w; nothing was applied, check `keepmesh status` and push again", err)
		}
	}
}
