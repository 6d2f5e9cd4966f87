package director

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/director/ranking"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// hostFaultKey is the gossip key of a director whose host cannot balance, whatever its checks find.
const hostFaultKey = "director/fault"

// moveTimeout covers a cloud provider that moves an address.
const moveTimeout = 100 * time.Second

// Movers are the parts of a planned move that other services carry out.
type Movers struct {
	// Raise makes a backup the next holder of its instances.
	Raise func(ctx context.Context, node string, instances []string) error
	// Give has the cloud provider move instances, which then resign.
	Give func(ctx context.Context, instances []string, to string) error
}

// Chooser carries out the decisions of a ranking.Planner, for track_checks without a weight. It is safe
// for concurrent use.
type Chooser struct {
	movers Movers
	host   host.Host
	log    *slog.Logger
	began  time.Time

	mu           sync.Mutex
	tracked      map[string]bool // the instances that have track_checks without a weight
	stuck        []string        // those that have a weight and nopreempt
	leads        *ranking.Leads
	hasHostFault bool
	planner      ranking.Planner
	unitOf       map[string]string // by instance
	isMoving     bool
}

func newChooser(h host.Host, log *slog.Logger, movers Movers) *Chooser {
	return &Chooser{host: h, log: log, movers: movers, began: time.Now(), leads: &ranking.Leads{}}
}

func (c *Chooser) now() time.Duration { return time.Since(c.began) }

func (c *Chooser) configure(instances []*config.Instance) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tracked, c.stuck = map[string]bool{}, nil
	for _, i := range instances {
		if i.TrackChecks == nil {
			continue
		}
		if *i.TrackChecks == 0 {
			c.tracked[i.Name] = true
		} else if i.NoPreempt {
			c.stuck = append(c.stuck, i.Name)
		}
	}
}

func (c *Chooser) isTracking() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.tracked) > 0
}

// update takes a new comparison with the other directors.
func (c *Chooser) update(leads *ranking.Leads, hasHostFault bool) {
	c.mu.Lock()
	c.leads, c.hasHostFault = leads, hasHostFault
	c.mu.Unlock()
	_ = c.host.Publish(hostFaultKey, phrase.Either(hasHostFault, []byte{1}, nil)) // it fails without a mesh, where nobody needs it
}

func (c *Chooser) directorsLocked() *directors {
	return &directors{leads: c.leads, hasHostFault: c.hasHostFault, members: membersOf(c.host.Members(), c.host.PeerValues(hostFaultKey))}
}

// step runs the planner, and starts its moves in the background.
func (c *Chooser) step(snap *ipc.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.tracked) == 0 {
		c.planner = ranking.Planner{}
		return
	}
	c.unitOf = map[string]string{}
	all := c.directorsLocked()
	var units []ranking.Unit
	for _, u := range unitsOf(snap.Instances, snap.Groups, func(i *ipc.InstanceStatus) bool { return c.tracked[i.Name] }) {
		units = append(units, all.describe(u))
		for _, i := range u {
			c.unitOf[i.Name] = u[0].Name
		}
	}
	if moves := c.planner.Step(c.now(), units); len(moves) > 0 && !c.isMoving {
		c.isMoving = true
		go c.move(moves)
	}
}

// Override is the host.OverrideFunc that lets better directors go first.
func (c *Chooser) Override(i *ipc.InstanceStatus) host.Override {
	c.mu.Lock()
	defer c.mu.Unlock()
	d, ok := c.planner.Demotion(c.unitOf[i.Name])
	if !ok {
		return host.Override{}
	}
	cause := causeOf(d.Behind)
	if d.IsPaused && d.Behind == "" {
		cause = "track_checks: this node has just handed the address over, and waits before it preempts"
	}
	if isOwner(i) {
		return host.Override{Barred: cause, Cause: cause}
	}
	if amount := d.Priority - failover.Priority(i.Priority, i.Terms, false); amount < 0 {
		return host.Override{Amount: amount, Cause: cause}
	}
	return host.Override{}
}

func causeOf(better string) string {
	if better == "" {
		return "track_checks: the holder may reach more real servers"
	}
	return "track_checks: " + better + " reaches more real servers"
}

// move hands units over. It queries all nodes first, because gossip may list a node that has just died.
func (c *Chooser) move(moves []ranking.Move) {
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	now := c.host.Status(ctx)
	byTarget := map[string][]*status.Instance{}
	for _, m := range moves {
		if to, instances := failover.FirstFit(&now, m.Unit, m.To); to != "" {
			byTarget[to] = append(byTarget[to], instances...)
		}
	}
	for to, instances := range byTarget {
		if err := c.handOver(ctx, instances, to); err != nil {
			c.log.Warn("cannot hand over to a director that reaches more real servers", "node", to, "err", err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isMoving = false
}

// handOver moves whole units to a node.
func (c *Chooser) handOver(ctx context.Context, instances []*status.Instance, to string) error {
	var raised []string
	for _, i := range instances {
		if hasOtherBackups := len(i.Peers) > 1; hasOtherBackups && i.Cloud == nil {
			raised = append(raised, i.NameOn(to))
		}
	}
	if len(raised) > 0 {
		// Worse directors have lowered their priorities, so the election rarely depends on this.
		if err := c.movers.Raise(ctx, to, raised); err != nil {
			c.log.Warn("cannot raise the priority of the better director", "node", to, "err", err)
		}
	}
	plain, routed := c.leave(instances, to)
	if err := c.host.Adjust(ctx, host.Director, c.Override, host.Resignation{Instances: plain, Cause: causeOf(to)}); err != nil {
		return err
	}
	if len(routed) == 0 {
		return nil
	}
	return c.movers.Give(ctx, routed, to)
}

// leave demotes the units of some instances. routed has the instances of the units with a cloud address.
func (c *Chooser) leave(instances []*status.Instance, to string) (plain, routed []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isRouted := map[string]bool{} // by unit
	for _, i := range instances {
		isRouted[c.unitOf[i.Name]] = isRouted[c.unitOf[i.Name]] || i.Cloud != nil
	}
	for name := range isRouted {
		c.planner.Leave(c.now(), name, to)
	}
	for _, i := range instances {
		if isRouted[c.unitOf[i.Name]] {
			routed = append(routed, i.Name)
		} else {
			plain = append(plain, i.Name)
		}
	}
	return plain, routed
}

// report adds the better directors for the addresses that this node holds, with or without track_checks.
func (c *Chooser) report(n *status.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.stuck) > 0 {
		text := fmt.Sprintf("the weight of track_checks cannot move %s, because of nopreempt. Remove the weight", phrase.Abridged(c.stuck))
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfBalancer, text).As(status.Advice))
	}
	all := c.directorsLocked()
	isBalanced := func(i *ipc.InstanceStatus) bool { return i.IsMaster() && c.leads.Balances(i.Name) }
	for _, u := range unitsOf(n.Instances, n.Groups, isBalanced) {
		described := all.describe(u)
		if nodes := described.Successors(); len(nodes) > 0 {
			instance := u[slices.IndexFunc(u, isBalanced)].Name
			n.Director.Better = append(n.Director.Better, status.BetterDirectors{Instance: instance, Nodes: nodes})
		}
	}
}
