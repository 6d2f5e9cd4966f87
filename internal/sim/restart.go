package sim

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file models `keepmesh restart`, in the order of package vrrpd.

const (
	restartGap    = 30 * time.Millisecond // the usual limit of the time without a vrrp process
	longLeaseWait = 500 * time.Millisecond
	longLeasePoll = 2 * time.Millisecond
)

// restart replaces the vrrp process once it has the long lease. The new one runs after gap, or
// after the usual time if that is 0.
func (n *node) restart(gap time.Duration) {
	c, old := n.cluster, n.process
	if gap == 0 {
		gap = c.upTo(restartGap)
	}
	deadline := c.now + longLeaseWait
	var try func(*process)
	try = func(p *process) {
		switch {
		case p != old || p.stops:
		case !p.speaker.Quorum.HasLongLeases() && c.now < deadline:
			c.after(longLeasePoll, func() { n.do(try) })
		default:
			p.handOver(gap)
		}
	}
	n.do(func(p *process) {
		p.speaker.Quorum.ProlongAll()
		try(p)
	})
}

// handOver ends the process at once, and leaves the kernel and the gate to its successor.
func (p *process) handOver(gap time.Duration) {
	n, c := p.node, p.cluster
	saved := p.speaker.HandOver()
	c.log("%s hands over", n.Name)
	n.process, n.inherited = nil, &saved
	n.lateUntil = max(n.lateUntil, c.now+gap+expiryDelay) // no control process runs either
	c.after(gap, func() {
		if n.inherited == &saved {
			n.start()
		}
	})
	panic(ended{})
}

// withHeldAddresses adds the addresses that the predecessor has left to their interfaces.
func (p *process) withHeldAddresses(links []netif.Link) []netif.Link {
	for _, s := range p.VRRP.Instances {
		for _, a := range s.Addresses() {
			at := slices.IndexFunc(links, func(l netif.Link) bool { return l.Name == a.Dev })
			if at >= 0 && p.addresses[a.Prefix.Addr()] > 0 && !slices.Contains(links[at].Addrs, a.Prefix) {
				links[at].Addrs = append(links[at].Addrs, a.Prefix)
			}
		}
	}
	return links
}

func (p *process) inherit() {
	if p.resumes != nil {
		p.speaker.Inherit(p.resumes)
	}
}

// inheritObjects keeps the addresses of the masters.
func (p *process) inheritObjects(saved *fencing.Saved, owners []plan.Owner) *plan.Change {
	var held []plan.ID
	for k := range owners {
		name := p.VRRP.Router.Instances[k].Name
		if slices.ContainsFunc(saved.Speaker.Router.Instances, func(x vrrp.SavedInstance) bool { return x.Name == name && x.Active() }) {
			p.holders[owners[k].ID].Holding = true
			p.picture.Continue(owners[k])
			held = append(held, owners[k].ID)
		}
	}
	change := p.picture.Configure(owners...)
	p.picture.Inherit(held...)
	return change
}

// resume replaces the old gate with one that has the same deadlines, and starts the Router.
func (p *process) resume() {
	if !p.cluster.opt.NoGate {
		next := newGate(p)
		p.keeper.Deadlines = next
		for _, id := range p.ids {
			if v, _ := p.speaker.Instance(id); p.holders[id].Holding {
				p.keeper.Reopen(v.AdvertAt.Add(-p.holders[id].Interval), &p.holders[id])
			}
		}
		p.gate = next
		p.cluster.held.changed(p.node)
	}
	p.speaker.Resume()
}
