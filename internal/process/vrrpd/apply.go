package vrrpd

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// refusal describes what the kernel rejected for one owner.
type refusal struct {
	of        plan.ID
	addresses int   // number of rejected addresses
	first     error // error of the first of them
	lacks     error // a feature that this kernel does not have
}

// outcome holds the kernel's replies to a plan.Change.
type outcome struct {
	removals                 error
	addresses, routes, rules []error // parallel to Add, AddRoutes and AddRules
}

// execute sends a change to the kernel, in the order that plan.Change prescribes.
func execute(k *netif.Kernel, sysctls *netif.Sysctls, c *plan.Change) (o outcome) {
	for _, dev := range c.Promote {
		sysctls.PromoteSecondaries(dev)
	}
	removals := slices.Concat(k.DelRules(c.DelRules), k.DelRoutes(c.DelRoutes), k.DelAddresses(c.Del))
	o.addresses = k.AddAddresses(c.Add)
	o.removals = errors.Join(append(removals, k.DelAddresses(c.Replaced)...)...)
	o.routes = k.AddRoutes(c.AddRoutes)
	o.rules = k.AddRules(c.AddRules)
	return o
}

// apply makes the kernel match the planner, which already includes c, and returns what the kernel
// rejected. After a rejected address it rereads the addresses.
func (p *process) apply(c *plan.Change) (refused []refusal) {
	if c.Empty() {
		return nil
	}
	if p.tasks.Offloads() {
		c = c.Clone() // a state transition may ask the planner meanwhile
	}
	p.applied++
	var o outcome
	p.kernel.do(func(k *netif.Kernel, sysctls *netif.Sysctls) { o = execute(k, sysctls, c) })
	refused = p.refusals(c, &o)
	if o.removals != nil {
		p.log.Error("the kernel refused to remove an address, route or rule", "err", o.removals)
		p.event(reasoncode.KernelRejected, "", "the kernel refused to remove an address, route or rule: "+o.removals.Error())
	}
	for _, list := range [][]netif.Address{c.Del, c.Add} {
		for n := range list {
			p.sourcesMoved = p.sourcesMoved || p.sources[list[n].Prefix.Addr()]
		}
	}
	if o.removals != nil || slices.ContainsFunc(refused, func(r refusal) bool { return r.addresses > 0 }) {
		p.readAddresses()
	}
	return refused
}

// refusals logs the additions that failed, and groups them by owner.
func (p *process) refusals(c *plan.Change, o *outcome) (refused []refusal) {
	refuse := func(of plan.ID, what string, err error) *refusal {
		p.reportRejected(of, what, err)
		at := slices.IndexFunc(refused, func(r refusal) bool { return r.of == of })
		if at < 0 {
			at, refused = len(refused), append(refused, refusal{of: of})
		}
		if netif.Lacking(err) && what != "address" {
			refused[at].lacks = err
		}
		return &refused[at]
	}
	for n, err := range o.addresses {
		p.statics.note(c.AddOf[n], "address", &c.Add[n], err)
		if err != nil {
			r := refuse(c.AddOf[n], "address", err)
			r.addresses++
			if r.first == nil {
				r.first = err
			}
		}
	}
	for n, err := range o.routes {
		p.statics.note(c.RouteOf[n], "route", &c.AddRoutes[n], err)
		if err != nil {
			refuse(c.RouteOf[n], "route", err)
		}
	}
	for n, err := range o.rules {
		p.statics.note(c.RuleOf[n], "rule", &c.AddRules[n], err)
		if err != nil {
			refuse(c.RuleOf[n], "rule", err)
		}
	}
	return refused
}

// reportRejected logs what the kernel rejected for an instance. Static objects report their own errors.
func (p *process) reportRejected(of plan.ID, what string, err error) {
	if of == plan.Static {
		return
	}
	name := ""
	if i := p.lookup(vrrp.InstanceID(of)); i != nil {
		name = i.cfg.Name
	}
	p.log.Error("the kernel refused an address, route or rule", "what", what, "instance", name, "err", err)
	p.event(reasoncode.KernelRejected, name, fmt.Sprintf("the kernel refused a %s: %v", what, err))
}

// dumpLinks lists the interfaces with their addresses. It repeats a dump that a state
// transition has outdated while the task was suspended.
func (p *process) dumpLinks() ([]netif.Link, error) {
	for {
		before := p.applied
		if links, err := p.kernel.links(); p.applied == before {
			return links, err
		}
	}
}

// readAddresses updates the planner's addresses from the kernel.
func (p *process) readAddresses() {
	links, err := p.dumpLinks()
	if err != nil {
		p.log.Error("cannot list addresses, keeping the last known state", "err", err)
		return
	}
	p.applyAddresses(links)
}

// applyAddresses takes the addresses of a dump. It may be ahead of the notifications, which the planner then
// ignores, so it has to notice a change of the source addresses itself.
func (p *process) applyAddresses(links []netif.Link) {
	possibleSources := func(l *netif.Link) []netip.Prefix {
		return slices.DeleteFunc(slices.Clone(l.Addrs), func(a netip.Prefix) bool { return !p.affectsSources(a.Addr()) })
	}
	for n := range links {
		if known := p.links[links[n].Index]; known != nil && !slices.Equal(possibleSources(known), possibleSources(&links[n])) {
			p.sourcesMoved = true
		}
	}
	p.planner.Look(links)
}
