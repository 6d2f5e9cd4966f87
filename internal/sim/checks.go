package sim

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/vrrp"
)

// fileValue returns the number in a tracked file. A lost file has the smallest number that causes FAULT,
// ends its bonus or lowers the priority.
func (n *node) fileValue(id vrrp.TrackerID, isLost bool) int {
	initial := n.Values[id]
	if _, wasLost := n.Down[id]; initial != 0 && isLost == wasLost {
		return initial
	}
	switch track := n.trackOf(id); {
	case track.Weight == 0 && isLost != track.Reverse:
		return 1
	case track.Weight == 0 || !isLost || initial != 0:
		return 0
	case (track.Weight < 0) != track.Reverse:
		return 1
	}
	return -1
}

// trackOf returns the first use of a tracker.
func (n *node) trackOf(id vrrp.TrackerID) vrrp.Track {
	var all []vrrp.Track
	for k := range n.VRRP.Router.Groups {
		all = append(all, n.VRRP.Router.Groups[k].Trackers...)
	}
	for k := range n.VRRP.Router.Instances {
		all = append(all, n.VRRP.Router.Instances[k].Trackers...)
	}
	if at := slices.IndexFunc(all, func(t vrrp.Track) bool { return t.ID == id }); at >= 0 {
		return all[at]
	}
	return vrrp.Track{}
}

// FollowChecks suspends and resumes Node.Orders from now on as checks fail and recover, every second like the
// control process.
func (c *Cluster) FollowChecks() {
	for _, n := range c.nodes {
		if len(n.Orders) == 0 {
			continue
		}
		accepted := map[string]override.Failures{}
		var tick func()
		tick = func() {
			n.do(func(p *process) { p.applyOrders(accepted) })
			c.after(time.Second, tick)
		}
		tick()
	}
}

// applyOrders sets the overrides of Node.Orders. Its first call fills accepted, since an override that is
// active against the rules must have been forced.
func (p *process) applyOrders(accepted map[string]override.Failures) {
	failures, allRivals := p.failures(), p.rivals()
	for _, v := range p.views() {
		order, isOrdered := p.Orders[v.Name]
		if !isOrdered {
			continue
		}
		own, rivals := failures[v.Name], allRivals[v.Name]
		applies, obstacles := override.HoldApplies, own
		if order.Leaves() {
			applies, obstacles = override.MaintenanceApplies, nil
			for _, r := range rivals {
				obstacles = append(obstacles, r.Failures...)
			}
		}
		isActive := slices.ContainsFunc(v.Contributions, func(c vrrp.Contribution) bool { return c.ID == vrrp.OperatorTracker })
		if _, isKnown := accepted[v.Name]; !isKnown {
			accepted[v.Name] = nil
			if isActive && !applies(own, nil, rivals) {
				accepted[v.Name] = obstacles
			}
		}
		switch isDue := applies(own, accepted[v.Name], rivals); {
		case isDue && !isActive:
			p.speaker.Inject(&vrrp.Adjusted{Instance: v.ID, Amount: order.Amount, Cause: order.Cause})
		case isActive && !isDue:
			p.speaker.Inject(&vrrp.Adjusted{Instance: v.ID})
		}
	}
}

// failures returns the failing weighted checks by instance. The members of a sync group share theirs.
func (p *process) failures() map[string]override.Failures {
	byInstance := map[string]override.Failures{}
	for _, v := range p.views() {
		for _, c := range v.Contributions {
			if failure := c.Failure(); failure != "" {
				byInstance[v.Name] = append(byInstance[v.Name], override.FailuresOf([]string{failure})...)
			}
		}
	}
	for _, g := range p.VRRP.Router.Groups {
		var shared override.Failures
		for _, member := range g.Members {
			shared = append(shared, byInstance[member]...)
		}
		for _, member := range g.Members {
			byInstance[member] = shared
		}
	}
	return byInstance
}

// rivals returns the instances of the reachable nodes by name.
func (p *process) rivals() map[string][]override.Rival {
	byInstance := map[string][]override.Rival{}
	for _, n := range p.cluster.nodes {
		if n == p.node || n.process == nil || !n.calls(p.node) {
			continue
		}
		failures := n.process.failures()
		for _, v := range n.process.views() {
			if order := n.Orders[v.Name]; v.State == vrrp.Active || v.State == vrrp.Backup {
				rival := override.Rival{Priority: int(v.Effective), Failures: failures[v.Name], InMaintenance: order.Leaves()}
				byInstance[v.Name] = append(byInstance[v.Name], rival)
			}
		}
	}
	return byInstance
}

func (p *process) views() []vrrp.InstanceView {
	views := make([]vrrp.InstanceView, len(p.ids))
	for n, id := range p.ids {
		views[n], _ = p.speaker.Instance(id)
	}
	return views
}
