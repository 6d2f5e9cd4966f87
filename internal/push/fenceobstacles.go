package push

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/fencefacts"
)

// This file tests for obstacles while the default fence is active. None of them ends it, because that would
// surprise the operator even more. A push is refused, a join asks, and any other obstacle raises an alarm.

// fenceReview is the result of the leader's last test of an active fence.
type fenceReview struct {
	inputs   uint64 // see fenceInputs
	at       time.Time
	found    *fencedefault.Obstacle
	reported *fencedefault.Obstacle // found, unless that may still pass
}

// reviewFence repeats that test if it is due. The alarm does not end while a member is unreachable.
func (c *Pusher) reviewFence(ctx context.Context) {
	if !c.leads() || c.DefaultFence().State != status.FenceActive {
		c.review.Store(nil)
		return
	}
	e, view := c.electorate(), c.set.View()
	nodes := e.nodes(&view)
	last := cmp.Or(c.review.Load(), &fenceReview{})
	next := &fenceReview{inputs: c.fenceInputs(nodes), at: time.Now(), found: last.found, reported: last.reported}
	if c.isPushing() || (next.inputs == last.inputs && next.at.Sub(last.at) < heldInterval) {
		return
	}
	members := c.fenceFacts(ctx, nodes, fenceQuery{Instances: true})
	isComplete := !slices.ContainsFunc(members, func(m fencedefault.Member) bool { return m.IsUnreachable })
	if found := fencedefault.Standing(members); found != nil || isComplete {
		next.found = found
		hasLasted := last.reported != nil || (last.found != nil && next.at.Sub(last.at) >= passingTime)
		if next.found == nil || !next.found.Kind.MayPass() || hasLasted {
			next.reported = next.found
		}
	}
	c.review.Store(next)
}

// standingObstacle describes the obstacle of an active fence, or returns "". Only the leader knows it.
func (c *Pusher) standingObstacle() string {
	if last := c.review.Load(); last != nil && last.reported != nil {
		return last.reported.String()
	}
	return ""
}

// addedObstacle returns why a push is refused under a default fence, or "".
func (c *Pusher) addedObstacle(ctx context.Context, routers []effects.Router) string {
	if c.DefaultFence().State != status.FenceActive {
		return ""
	}
	e, view := c.electorate(), c.set.View()
	before := c.fenceFacts(ctx, e.nodes(&view), fenceQuery{})
	after := slices.Clone(before)
	for n := range before {
		before[n].IsUnreachable, after[n].IsUnreachable = false, false // the push knows what it will run
		at := slices.IndexFunc(routers, func(r effects.Router) bool { return r.Name == before[n].Name })
		if at < 0 {
			continue
		}
		r := &routers[at]
		before[n].Instances = fencefacts.Instances(cmp.Or(r.Now, r.Due))
		after[n].Instances = fencefacts.Instances(cmp.Or(r.Next, r.Now))
	}
	o := fencedefault.Added(before, after)
	if o == nil {
		return ""
	}
	return "the cluster fences by default, which does not suit the new configuration, because " + o.String() +
		". Nothing was applied; to apply it as it is, name the instance's fencing_policy, or add --force"
}

// ObstacleOfJoin returns the obstacle that a host would add to a default fence, or nil. The guest has the
// instances that it will run. replaced is the UUID of the member that makes room for it, if any.
func (c *Pusher) ObstacleOfJoin(ctx context.Context, guest *fencedefault.Guest, replaced string) *fencedefault.Obstacle {
	if c.DefaultFence().State != status.FenceActive {
		return nil
	}
	e, view := c.electorate(), c.set.View()
	nodes := e.nodes(&view)
	query := fenceQuery{Instances: true, Guests: map[string]netip.AddrPort{guest.Name: guest.Addr}}
	before := fencedefault.WithoutGaps(c.fenceFacts(ctx, nodes, query))
	added := guest.Member
	added.Gateways = map[string][]netip.Addr{}
	var after []fencedefault.Member
	for k, n := range nodes {
		if n.UUID != replaced && n.Name != guest.Name {
			after = append(after, before[k])
			added.Gateways[n.Name] = guest.Gateways[n.Addr.String()]
		}
	}
	return fencedefault.Added(before, append(after, added))
}
