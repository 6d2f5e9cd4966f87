package plan

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
)

// addressState is a configured address, with the owners that want it and the interfaces that have it.
type addressState struct {
	claims []claim
	copies []addressCopy
	left   bool // tolerate copies that other programs add; see Leave
}

// claim is one address of an owner's list.
type claim struct {
	of *owner
	at int
}

// addressCopy is one occurrence of an address: an interface and a prefix length.
type addressCopy struct {
	index  int
	prefix netip.Prefix
	ours   bool // added for an instance, by this process or a crashed one
	seen   bool // found by the current Read
	gone   bool // according to a notification, which may predate later changes
}

// find returns the copy of an existing address.
func (st *addressState) find(index int, prefix netip.Prefix) *addressCopy {
	if n := st.search(index, prefix); n >= 0 && !st.copies[n].gone {
		return &st.copies[n]
	}
	return nil
}

func (st *addressState) search(index int, prefix netip.Prefix) int {
	for n := range st.copies {
		if st.copies[n].index == index && st.copies[n].prefix == prefix {
			return n
		}
	}
	return -1
}

// kernelPrefix returns the prefix as the kernel reports it, which is a host prefix for an address
// with a peer.
func kernelPrefix(a *netif.Address) netip.Prefix {
	if a.Peer.IsValid() {
		return netip.PrefixFrom(a.Prefix.Addr(), a.Prefix.Addr().BitLen())
	}
	return a.Prefix
}

// Link returns the interface with that name, or nil.
func (p *Planner) Link(name string) *netif.Link { return p.Links[p.names[name]] }

// Read loads the kernel's whole state. Call it at the start and after notifications were lost.
func (p *Planner) Read(links []netif.Link) {
	for n := range links {
		p.noteName(&links[n])
	}
	clear(p.Links)
	clear(p.names)
	for n := range links {
		l := &links[n]
		p.Links[l.Index], p.names[l.Name] = l, l.Index
	}
	p.locate()
}

// Look reloads only the addresses. Interface changes are left to See, because other components
// depend on their order.
func (p *Planner) Look(links []netif.Link) {
	for n := range links {
		if l := p.Links[links[n].Index]; l != nil {
			l.Addrs, l.Marked = links[n].Addrs, links[n].Marked
		}
	}
	p.locate()
}

// locate finds the configured addresses on the interfaces. An address that a holder wants counts as
// added by keepmesh, unless it was known to be the host's own.
func (p *Planner) locate() {
	for _, st := range p.addresses {
		for n := range st.copies {
			st.copies[n].seen = false
		}
	}
	for _, l := range p.Links {
		marked := l.Marked // in the order of Addrs
		for _, a := range l.Addrs {
			mark := len(marked) > 0 && marked[0] == a
			if mark {
				marked = marked[1:]
			}
			st := p.addresses[a.Addr()]
			if st == nil {
				continue
			}
			n := st.search(l.Index, a)
			if n < 0 {
				n = len(st.copies)
				st.copies = append(st.copies, addressCopy{index: l.Index, prefix: a, ours: mark || st.wanted(l.Name, a) && !p.lone(l, a.Addr())})
			}
			st.copies[n].seen, st.copies[n].gone = true, false
		}
	}
	for _, st := range p.addresses {
		st.copies = slices.DeleteFunc(st.copies, func(s addressCopy) bool { return !s.seen })
	}
}

// See applies a kernel notification and reports whether it was new. The Planner's own changes are
// already known.
func (p *Planner) See(ev netif.Event) (news bool) {
	switch ev := ev.(type) {
	case netif.LinkChanged:
		return p.linkChanged(ev.Link)
	case netif.LinkGone:
		return p.linkGone(ev.Index)
	case netif.AddrAdded:
		return p.appeared(ev)
	case netif.AddrRemoved:
		return p.vanished(ev)
	case netif.RouteRemoved:
		p.goneRoutes = append(p.goneRoutes, ev)
		return true
	case netif.RuleRemoved:
		p.goneRules = append(p.goneRules, ev)
		return true
	case netif.Overrun:
		// The caller reloads the whole state after this event.
	}
	return false
}

func (p *Planner) linkChanged(l netif.Link) bool {
	old := p.Links[l.Index]
	p.noteName(&l)
	if old == nil {
		old = &netif.Link{}
		p.Links[l.Index] = old
	}
	if old.Name != l.Name {
		if p.names[old.Name] == l.Index {
			delete(p.names, old.Name)
		}
		p.names[l.Name] = l.Index
	}
	l.Addrs, l.Marked = old.Addrs, old.Marked
	*old = l
	return true
}

// noteName remembers an interface's previous name if the configuration mentions either name.
func (p *Planner) noteName(l *netif.Link) {
	if old := p.Links[l.Index]; old != nil && old.Name != l.Name && (p.devs[old.Name] || p.devs[l.Name]) {
		p.renamed = append(p.renamed, renaming{l.Index, old.Name})
	}
}

func (p *Planner) linkGone(index int) bool {
	l := p.Links[index]
	if l == nil {
		return false
	}
	for _, a := range l.Addrs {
		if st := p.addresses[a.Addr()]; st != nil {
			st.copies = slices.DeleteFunc(st.copies, func(s addressCopy) bool { return s.index == index })
		}
	}
	delete(p.Links, index)
	if p.names[l.Name] == index {
		delete(p.names, l.Name)
	}
	return true
}

func (p *Planner) appeared(ev netif.AddrAdded) bool {
	l, st := p.Links[ev.Index], p.addresses[ev.Prefix.Addr()]
	if l == nil {
		return false
	}
	if st == nil {
		if !ev.Ready || slices.Contains(l.Addrs, ev.Prefix) {
			return false
		}
		l.Addrs = append(l.Addrs, ev.Prefix)
		if ev.Marked {
			l.Marked = append(l.Marked, ev.Prefix)
		}
		p.doubtful = p.doubtful || p.devs[l.Name] // an address that was its only one may now be removable
		return true
	}
	n := st.search(ev.Index, ev.Prefix)
	switch {
	case n < 0:
		n = len(st.copies)
		st.copies = append(st.copies, addressCopy{index: ev.Index, prefix: ev.Prefix, ours: ev.Marked})
	case !st.copies[n].gone:
		return false
	}
	st.copies[n].gone = false
	l.Addrs = append(l.Addrs, ev.Prefix)
	p.doubtful = p.doubtful || p.surplus(st, &st.copies[n])
	return true
}

func (p *Planner) vanished(ev netif.AddrRemoved) bool {
	l, st := p.Links[ev.Index], p.addresses[ev.Prefix.Addr()]
	if l == nil {
		return false
	}
	if st != nil {
		s := st.find(ev.Index, ev.Prefix)
		if s == nil {
			return false
		}
		s.gone = true
		if st.wanted(l.Name, ev.Prefix) {
			p.doubtful = true
			for _, c := range st.claims {
				c.of.routesStale = true
			}
		}
		p.doubtful = p.doubtful || p.successor(st, l) != nil
	}
	had := len(l.Addrs)
	same := func(a netip.Prefix) bool { return a == ev.Prefix }
	l.Addrs, l.Marked = slices.DeleteFunc(l.Addrs, same), slices.DeleteFunc(l.Marked, same)
	return len(l.Addrs) < had
}

// lone reports whether the address is the only one that the host itself has on the interface.
// Addresses that are virtual, or were until this reload, do not count. Neither does an IPv6
// link-local address beside one of wider scope.
func (p *Planner) lone(l *netif.Link, a netip.Addr) bool {
	return !slices.ContainsFunc(l.Addrs, func(x netip.Prefix) bool {
		x6 := x.Addr().Is6()
		return x6 == a.Is6() && (!x6 || x.Addr().IsLinkLocalUnicast() == a.IsLinkLocalUnicast()) &&
			!p.Virtual(x.Addr()) && !p.leaving[site{l.Index, x}]
	})
}

// Virtual reports whether any instance is configured with the address.
func (p *Planner) Virtual(a netip.Addr) bool {
	st := p.addresses[a]
	return st != nil && slices.ContainsFunc(st.claims, func(c claim) bool { return c.of.id >= 0 })
}

// Reachable reports whether the host has an address that is not a virtual one.
func (p *Planner) Reachable() bool {
	for _, l := range p.Links {
		if !l.Loopback && slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return !p.Virtual(a.Addr()) && !a.Addr().IsLinkLocalUnicast() }) {
			return true
		}
	}
	return false
}
