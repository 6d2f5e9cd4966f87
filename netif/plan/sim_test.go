package plan_test

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// kernel models Linux's addresses, routes and rules, including the quirks that the methods
// describe.
type kernel struct {
	links  map[int]*device
	next   int
	routes []entry // of protocol keepalived
	rules  []netif.Rule
	queue  []netif.Event // pending notifications
	wrong  []string      // the host's addresses that our changes have removed
	asked  []netip.Prefix
}

type device struct {
	netif.Link
	addrs   []address
	promote bool
}

type address struct {
	prefix netip.Prefix
	host   bool // the host's, or another program's
}

type entry struct {
	index int
	dst   netip.Prefix
	src   netip.Addr
}

func newKernel() *kernel { return &kernel{links: map[int]*device{}, next: 1} }

func (k *kernel) notify(ev netif.Event) { k.queue = append(k.queue, ev) }

func (k *kernel) named(name string) *device {
	for _, d := range k.links {
		if d.Name == name {
			return d
		}
	}
	return nil
}

func (k *kernel) addLink(name string) {
	k.next++
	d := &device{Index: k.next, Name: name, Up: true, AdminUp: true}
	k.links[k.next] = d
	k.notify(netif.LinkChanged{Link: d.Link})
}

func (k *kernel) delLink(d *device) {
	for _, a := range d.addrs {
		k.notify(netif.AddrRemoved{Index: d.Index, Prefix: a.prefix})
	}
	k.routes = slices.DeleteFunc(k.routes, func(r entry) bool { return r.index == d.Index })
	delete(k.links, d.Index)
	k.notify(netif.LinkGone{Index: d.Index, Name: d.Name})
}

func (k *kernel) rename(d *device, to string) {
	d.Name = to
	k.notify(netif.LinkChanged{Link: d.Link})
}

// switchTo sets a link up or down. A link that goes down loses its routes silently, and its IPv6
// addresses with a notification.
func (k *kernel) switchTo(d *device, up bool) {
	if d.Up == up {
		return
	}
	d.Up, d.AdminUp = up, up
	k.notify(netif.LinkChanged{Link: d.Link})
	if up {
		return
	}
	k.routes = slices.DeleteFunc(k.routes, func(r entry) bool { return r.index == d.Index })
	for _, a := range slices.Clone(d.addrs) {
		if a.prefix.Addr().Is6() && !a.host {
			k.delAddr(d, a.prefix, true)
		}
	}
}

// addAddr adds an address. IPv4 may have one address with several prefix lengths; IPv6 may not.
func (k *kernel) addAddr(d *device, p netip.Prefix, host bool) bool {
	for _, a := range d.addrs {
		if a.prefix == p || p.Addr().Is6() && a.prefix.Addr() == p.Addr() {
			return false
		}
	}
	d.addrs = append(d.addrs, address{p, host})
	k.notify(netif.AddrAdded{Index: d.Index, Prefix: p, Ready: true})
	return true
}

// delAddr removes an address. Removing the primary address of an IPv4 network also removes the
// secondaries, unless they are promoted. Routes with it as their source vanish silently.
func (k *kernel) delAddr(d *device, p netip.Prefix, host bool) {
	at := slices.IndexFunc(d.addrs, func(a address) bool { return a.prefix == p })
	if at < 0 {
		return
	}
	same := func(a address) bool {
		return p.Addr().Is4() && a.prefix.Bits() == p.Bits() && a.prefix.Masked() == p.Masked()
	}
	first := slices.IndexFunc(d.addrs, same) == at
	gone := func(a address) bool { return a.prefix == p || first && !d.promote && same(a) }
	for _, a := range d.addrs {
		if !gone(a) {
			continue
		}
		// The Planner cannot know of an address or a link change whose notification is still
		// pending.
		fresh := slices.ContainsFunc(k.queue, func(ev netif.Event) bool {
			l, ok := ev.(netif.LinkChanged)
			return ok && l.Link.Index == d.Index || ev == netif.AddrAdded{Index: d.Index, Prefix: a.prefix, Ready: true}
		})
		if !slices.Contains(k.asked, a.prefix) && a.host && !host && !fresh {
			k.wrong = append(k.wrong, fmt.Sprintf("%s of the host went with %s", a.prefix, p))
		}
		k.notify(netif.AddrRemoved{Index: d.Index, Prefix: a.prefix})
	}
	d.addrs = slices.DeleteFunc(d.addrs, gone)
	k.routes = slices.DeleteFunc(k.routes, func(r entry) bool {
		return r.src.IsValid() && !slices.ContainsFunc(d.addrs, func(a address) bool { return a.prefix.Addr() == r.src }) && r.index == d.Index
	})
}

// list returns a full dump of the links.
func (k *kernel) list() []netif.Link {
	var out []netif.Link
	for _, d := range k.links {
		l := d.Link
		for _, a := range d.addrs {
			l.Addrs = append(l.Addrs, a.prefix)
		}
		out = append(out, l)
	}
	return out
}

func (k *kernel) at(a netif.Address) *device {
	if a.Index != 0 { // also Nowhere
		return k.links[a.Index]
	}
	return k.named(a.Dev)
}

// apply does what package netif does with a change.
func (k *kernel) apply(c *plan.Change) {
	for _, r := range c.DelRules {
		k.rules = slices.DeleteFunc(k.rules, func(x netif.Rule) bool { return x == r })
	}
	for _, r := range c.DelRoutes {
		d := k.at(netif.Address{Dev: r.Dev, Index: r.Index})
		k.routes = slices.DeleteFunc(k.routes, func(x entry) bool { return d != nil && x.index == d.Index && x.dst == r.Dst })
	}
	for _, name := range c.Promote {
		if d := k.named(name); d != nil {
			d.promote = true
		}
	}
	k.asked = k.asked[:0]
	for _, a := range slices.Concat(c.Del, c.Replaced) {
		k.asked = append(k.asked, a.Prefix)
	}
	remove := func(list []netif.Address) {
		for _, a := range list {
			if d := k.at(a); d != nil {
				k.delAddr(d, a.Prefix, false)
			}
		}
	}
	remove(c.Del)
	for _, a := range c.Add {
		if d := k.at(a); d != nil {
			k.addAddr(d, a.Prefix, false)
		}
	}
	remove(c.Replaced)
	for _, r := range c.AddRoutes {
		if d := k.at(netif.Address{Dev: r.Dev, Index: r.Index}); d != nil && d.Up && !k.hasRoute(d, r) && (!r.Src.IsValid() || k.hasAddr(d, r.Src)) {
			k.routes = append(k.routes, entry{d.Index, r.Dst, r.Src})
		}
	}
	for _, r := range c.AddRules {
		if !slices.Contains(k.rules, r) {
			k.rules = append(k.rules, r)
		}
	}
}

func (k *kernel) hasRoute(d *device, r netif.Route) bool {
	return slices.Contains(k.routes, entry{d.Index, r.Dst, r.Src})
}

func (k *kernel) hasAddr(d *device, a netip.Addr) bool {
	return slices.ContainsFunc(d.addrs, func(x address) bool { return x.prefix.Addr() == a })
}

func (k *kernel) delRoute(n int) {
	r := k.routes[n]
	k.routes = slices.Delete(k.routes, n, n+1)
	k.notify(netif.RouteRemoved{Dst: r.dst, Table: 254})
}

func (k *kernel) delRule(n int) {
	r := k.rules[n]
	k.rules = slices.Delete(k.rules, n, n+1)
	k.notify(netif.RuleRemoved{Rule: r})
}
