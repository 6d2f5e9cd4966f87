package plan

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
)

// renaming records the previous name of an interface.
type renaming struct {
	index int
	from  string
}

// Loss lists the objects of a holder that appear to be missing. Only the kernel can confirm this
// for routes and rules, because a notification may have been about similar ones.
type Loss struct {
	Of        ID
	Addresses []netif.Address
	Routes    []netif.Route
	Rules     []netif.Rule
	// Replaced is set if another program has replaced one of Routes with its own.
	Replaced bool
}

// Doubtful reports whether a kernel notification contradicts the wanted state. Notifications may be
// stale, so call Look before Drift.
func (p *Planner) Doubtful() bool {
	return p.doubtful || len(p.renamed)+len(p.goneRoutes)+len(p.goneRules) > 0
}

// Drift compares the wanted and the actual state. It returns what must be removed and what other
// programs have removed from holders. Objects that vanished with their interface are omitted,
// because they are restored when it returns.
func (p *Planner) Drift() (*Change, []Loss) {
	c := p.begin()
	for _, r := range p.renamed {
		if l := p.Links[r.index]; l != nil && l.Name != r.from {
			p.leave(c, r)
		}
	}
	for _, id := range p.order {
		p.dropAll(c, p.owners[id])
	}
	var lost []Loss
	for _, id := range p.order {
		o := p.owners[id]
		if x, any := p.lossOf(o); any {
			lost = append(lost, x)
		} else if o.routesStale && o.holds {
			p.put(c, o, Tracked)
		}
		o.routesStale = false
	}
	p.doubtful, p.renamed, p.goneRoutes, p.goneRules = false, nil, p.goneRoutes[:0], p.goneRules[:0]
	return p.finish(c), lost
}

// leave removes the routes of an interface that no longer has the configured name.
func (p *Planner) leave(c *Change, was renaming) {
	for _, id := range p.order {
		o := p.owners[id]
		if !o.holds {
			continue
		}
		for _, r := range o.want.Routes {
			hop := func(h netif.NextHop) bool { return h.Dev == was.from }
			if r.Dev != was.from && !slices.ContainsFunc(r.NextHops, hop) {
				continue
			}
			r = p.located(r)
			if r.Dev == was.from {
				r.Index = was.index
			}
			for n := range r.NextHops {
				if hop(r.NextHops[n]) {
					r.NextHops[n].Index = was.index
				}
			}
			c.DelRoutes = append(c.DelRoutes, r)
		}
	}
}

func (p *Planner) lossOf(o *owner) (x Loss, any bool) {
	x.Of = o.id
	if !o.holds {
		return x, false
	}
	w := &o.want
	for n := range w.Addresses {
		a := &w.Addresses[n]
		l := p.Link(a.Dev)
		if l == nil || !l.AdminUp || o.waits[a.Prefix.Addr()] || slices.Contains(w.Loose.Addresses, n) {
			continue
		}
		if st := p.addresses[a.Prefix.Addr()]; st.find(l.Index, kernelPrefix(a)) == nil && !p.served(st, l, kernelPrefix(a)) {
			x.Addresses = append(x.Addresses, *a)
		}
	}
	if len(x.Addresses) > 0 {
		return x, true // the kernel removed its routes with it
	}
	for n := range w.Routes {
		r := &w.Routes[n]
		at := slices.IndexFunc(p.goneRoutes, func(ev netif.RouteRemoved) bool { return ev.Matches(*r) })
		if at >= 0 && !slices.Contains(w.Loose.Routes, n) && !p.off(r.Dev) {
			x.Routes = append(x.Routes, *r)
			x.Replaced = x.Replaced || p.goneRoutes[at].Replaced
		}
	}
	for n := range w.Rules {
		r := &w.Rules[n]
		if !slices.Contains(w.Loose.Rules, n) && slices.ContainsFunc(p.goneRules, func(ev netif.RuleRemoved) bool { return ev.Matches(*r) }) {
			x.Rules = append(x.Rules, *r)
		}
	}
	return x, len(x.Routes)+len(x.Rules) > 0
}

// Using returns the holders that have an object on one of the interfaces. When such an interface
// appears, call Restore with Lost for them, because the kernel drops some objects of an interface
// without a notification.
func (p *Planner) Using(devs []string) []ID {
	var out []ID
	if !slices.ContainsFunc(devs, func(dev string) bool { return p.devs[dev] }) {
		return nil
	}
	for _, id := range p.order {
		o := p.owners[id]
		on := func(dev string) bool { return slices.Contains(devs, dev) }
		if o.holds && (slices.ContainsFunc(o.want.Addresses, func(a netif.Address) bool { return on(a.Dev) }) ||
			slices.ContainsFunc(o.want.Routes, func(r netif.Route) bool {
				return on(r.Dev) || slices.ContainsFunc(r.NextHops, func(h netif.NextHop) bool { return on(h.Dev) })
			})) {
			out = append(out, id)
		}
	}
	return out
}

// Leave tolerates an address that another program has added until the next Configure, so that the
// two do not keep undoing each other.
func (p *Planner) Leave(a netip.Addr) {
	if st := p.addresses[a]; st != nil {
		st.left = true
	}
}
