package push

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/util/clock"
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

// effectsOf returns what a change of the configuration does on a node, including the end of fencing.
func (c *Pusher) effectsOf(running, next *config.Config, showsSecrets bool) versions.Effects {
	e := effects.Between(running, next, showsSecrets)
	e.Unfenced = effects.Losing(next, c.set.Leased(running), c.set.Leased(next))
	return e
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

// voteWarnings names the checks that stop the daemon of a voter under fencing_policy quorum.
func (c *Pusher) voteWarnings(next *config.Config, role mesh.Role) (warnings []client.ConfigProblem) {
	if role == mesh.Observer || !c.usesLeases(next) {
		return nil
	}
	for _, s := range next.Scripts {
		if s.StopsDaemon && isTracked(next, s.Name) {
			warnings = append(warnings, warning("vrrp_script %s stops the daemon, which also removes the node's vote. Under fencing_policy quorum, "+
				"no node serves once it has stopped half of the voters. Use `exit 1` in the script instead, and track it with weight 0", s.Name))
		}
	}
	return warnings
}

// isTracked reports whether an instance or a sync group tracks a script, which otherwise does not run.
func isTracked(model *config.Config, script string) bool {
	isScript := func(t config.Track) bool { return t.Name == script }
	return slices.ContainsFunc(model.Instances, func(i *config.Instance) bool { return slices.ContainsFunc(i.TrackScripts, isScript) }) ||
		slices.ContainsFunc(model.SyncGroups, func(g *config.SyncGroup) bool { return slices.ContainsFunc(g.TrackScripts, isScript) })
}

// checkVoters returns an error unless every reachable node is ready for leases, and every router reaches a
// majority on the peer link.
func (c *Pusher) checkVoters(ctx context.Context) error {
	for _, r := range c.reports(ctx, pollTime, c.present(nil), configOrder{Brief: true, Votes: true}) {
		if r.NotVoting != "" {
			return fmt.Errorf("%s is not ready for fencing_policy quorum, because %s", r.Node, r.NotVoting)
		}
	}
	nodes := slices.DeleteFunc(c.set.View().Nodes, func(n mesh.Node) bool { return n.Status != mesh.Alive || len(n.Digest.Instances) == 0 })
	for _, m := range c.fenceFacts(ctx, nodes, fenceQuery{Pings: true}) {
		if lacksMajority := m.Voters > 0 && 2*len(m.Unanswered) >= m.Voters; lacksMajority {
			return closedPortError{fencedefault.ClosedPort(&m)}
		}
	}
	return nil
}

// closedPortError says that a router would get no lease, because its requests do not reach a majority.
type closedPortError struct{ fencedefault.Obstacle }

func (e closedPortError) Error() string {
	return "fencing_policy quorum would end the service, because " + e.String()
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
