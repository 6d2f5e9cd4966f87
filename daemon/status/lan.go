package status

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// An address is held by who answers for it on its LAN, whatever number the instance has: two
// nodes with different virtual_router_ids do not hear each other, and clients reach either.

type port struct{ node, dev string }

func (v *view) port() port { return port{v.node.Name, v.inst.Interface} }

// lans finds out which interfaces of different nodes are on one LAN: those on which they have
// the same virtual router, and then those with a common network. Two interfaces of one node
// are two LANs, although both may have the same private network.
type lans struct {
	of    map[port]int
	ports map[int][]port
}

func lansOf(routers []*router) *lans {
	l := &lans{of: map[port]int{}, ports: map[int][]port{}}
	for _, r := range routers {
		for _, v := range r.views {
			l.add(v.port())
			l.join(r.views[0].port(), v.port())
		}
	}
	networks := map[netip.Prefix][]port{}
	for _, r := range routers {
		for _, v := range r.views {
			for _, p := range v.networks() {
				if !slices.Contains(networks[p], v.port()) {
					networks[p] = append(networks[p], v.port())
				}
			}
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(networks), netip.Prefix.Compare) {
		for _, other := range networks[p][1:] {
			l.join(networks[p][0], other)
		}
	}
	return l
}

func (l *lans) add(p port) {
	if _, known := l.of[p]; !known {
		l.of[p] = len(l.of)
		l.ports[l.of[p]] = []port{p}
	}
}

// join makes one LAN of those of two ports, unless a node has an interface in each.
func (l *lans) join(one, other port) {
	a, b := l.of[one], l.of[other]
	for _, p := range l.ports[b] {
		if a == b || slices.ContainsFunc(l.ports[a], func(x port) bool { return x.node == p.node }) {
			return
		}
	}
	for _, p := range l.ports[b] {
		l.of[p] = a
	}
	l.ports[a] = append(l.ports[a], l.ports[b]...)
	delete(l.ports, b)
}

// networks are those of the interface, without its link-local one, which every LAN has.
func (v *view) networks() []netip.Prefix {
	var out []netip.Prefix
	for _, text := range v.node.Networks[v.inst.Interface] {
		p, err := netip.ParsePrefix(text)
		if err == nil && !p.IsSingleIP() && !p.Addr().IsLinkLocalUnicast() && !slices.Contains(out, p.Masked()) {
			out = append(out, p.Masked())
		}
	}
	return out
}

type place struct {
	address string
	lan     int
	dev     string // where that is not the interface of the adverts
}

// rival is another holder of an address that an instance has, with the one that the instance has
// itself, and for how long both have held.
type rival struct {
	address string
	*view
	of    *view
	since time.Duration
}

// claim is an address that a node holds by one of its instances.
type claim struct {
	r *router
	v *view
}

// share looks who holds an address by another virtual router on the same LAN. Where nobody
// holds an instance, and others have all its addresses, these are its holders.
func share(routers []*router, now time.Time) {
	if !overlap(routers) {
		return
	}
	l := lansOf(routers)
	at := map[place][]claim{}
	for _, r := range routers {
		for _, v := range r.holding() {
			for a, dev := range v.inst.Addresses {
				k := place{plain(a), l.of[v.port()], dev}
				at[k] = append(at[k], claim{r, v})
			}
		}
	}
	for _, r := range routers {
		r.rivals = r.rivalsAt(at, l)
		for _, x := range r.rivals {
			if r.held != ByTwo {
				r.held, r.lasts = ByTwo, x.since
			}
			r.lasts = max(r.lasts, x.since)
			if !slices.Contains(r.names, x.node.Name) {
				r.names = append(slices.Clone(r.names), x.node.Name)
			}
		}
		if len(r.names) == 0 && r.foreign == "" {
			r.elsewhere(at, l, now)
		}
	}
}

// overlap says that some address is in two virtual routers.
func overlap(routers []*router) bool {
	in := map[string]*router{}
	for _, r := range routers {
		for _, v := range r.views {
			for a := range v.inst.Addresses {
				if a = plain(a); in[a] != nil && in[a] != r {
					return true
				}
				in[a] = r
			}
		}
	}
	return false
}

// rivalsAt are the other nodes that hold addresses of this router's holders by other routers.
func (r *router) rivalsAt(at map[place][]claim, l *lans) []rival {
	var out []rival
	for _, v := range r.holding() {
		for a, dev := range v.inst.Addresses {
			for _, c := range at[place{plain(a), l.of[v.port()], dev}] {
				if c.r != r && c.v.node != v.node {
					out = append(out, rival{plain(a), c.v, v, min(v.age(), c.v.age())})
				}
			}
		}
	}
	return out
}

// elsewhere finds who holds all addresses of a router that nobody holds.
func (r *router) elsewhere(at map[place][]claim, l *lans, now time.Time) {
	var by *claim
	for _, v := range r.views {
		for a, dev := range v.inst.Addresses {
			found := at[place{plain(a), l.of[v.port()], dev}]
			if len(found) == 0 || by != nil && by.v.node != found[0].v.node {
				return
			}
			by = &found[0]
		}
	}
	if by != nil {
		r.held, r.names, r.first, r.since = ByOne, []string{by.v.node.Name}, by.v, by.v.node.here(by.v.inst.Since, now)
	}
}

// renumbered joins routers that are one but for their numbers: the same name and addresses
// on one LAN, each on other nodes.
func renumbered(routers []*router) []*router {
	type name struct {
		family int
		name   string
	}
	by := map[name][]*router{}
	for _, r := range routers {
		k := name{r.views[0].inst.Family, r.views[0].inst.Name}
		by[k] = append(by[k], r)
	}
	if len(by) == len(routers) {
		return routers
	}
	gone := map[*router]bool{}
	for _, same := range by {
		for n, r := range same {
			for _, other := range same[n+1:] {
				if !gone[r] && !gone[other] && r.isAlso(other) {
					r.views, gone[other] = append(r.views, other.views...), true
				}
			}
		}
	}
	return slices.DeleteFunc(routers, func(r *router) bool { return gone[r] })
}

func (r *router) isAlso(other *router) bool {
	for _, v := range other.views {
		if slices.ContainsFunc(r.views, func(x *view) bool { return x.node == v.node }) {
			return false
		}
	}
	a, b := r.views[0], other.views[0]
	return a.sharesAddress(b) && a.mayReach(b) && b.mayReach(a)
}

// sharesAddress says whether two instances have an address in common. fe80::1 may be on every
// VLAN: of such addresses the networks around them decide, or else the names.
func (v *view) sharesAddress(other *view) bool {
	local := false
	for _, a := range v.inst.VIPs {
		if !slices.Contains(other.inst.VIPs, a) {
			continue
		}
		if !strings.HasPrefix(a, "fe80:") {
			return true
		}
		local = true
	}
	if !local {
		return false
	}
	mine, theirs := v.networks(), other.networks()
	if len(mine) == 0 || len(theirs) == 0 {
		return v.inst.Interface == other.inst.Interface || v.inst.Name == other.inst.Name
	}
	return slices.ContainsFunc(mine, func(p netip.Prefix) bool { return slices.Contains(theirs, p) })
}

// twins are nodes of one virtual router with the same hardware address, as clones have it, by that.
// That of a virtual router itself (RFC 9568 section 7.3) is meant to be shared, and so is one that
// use_vmac gives. A host that is long gone may have another name now.
func (in *Input) twins(routers []*router) map[string][]string {
	by := map[string][]string{}
	add := func(n *Node) {
		if !n.Lost.IsZero() && in.Now.Sub(n.Lost) > longGone && !in.goesOn(routers, n) {
			return
		}
		for _, mac := range n.MACs {
			if !strings.HasPrefix(mac, "00:00:5e:00:") && mac != "00:00:00:00:00:00" { // a tunnel has none
				by[mac] = append(by[mac], n.Name)
			}
		}
	}
	add(&in.Self)
	virtual := slices.Clone(in.Self.VirtualMACs)
	for n := range in.Others {
		add(&in.Others[n])
		virtual = append(virtual, in.Others[n].VirtualMACs...)
	}
	maps.DeleteFunc(by, func(mac string, names []string) bool {
		return slices.Contains(virtual, mac) || !slices.ContainsFunc(routers, func(r *router) bool {
			return len(slices.DeleteFunc(slices.Clone(r.views), func(v *view) bool { return !slices.Contains(names, v.node.Name) })) > 1
		})
	})
	return by
}

const longGone = time.Minute // less than it takes to install a host anew

func (c *complaints) twins(by map[string][]string) {
	for _, mac := range slices.Sorted(maps.Keys(by)) {
		c.add(OfDifference, Warning, "", "%s have the same hardware address %s, so that a switch reaches one of them alone: give each its own", listed(by[mac]), mac)
	}
}

// twin says that what does not pass between a node and the asked one has that cause.
func (in *Input) twin(n *Node) bool { return in.isTwin(n.Name) || in.isTwin(in.Self.Name) }

func (in *Input) isTwin(name string) bool {
	for _, names := range in.shared {
		if slices.Contains(names, name) {
			return true
		}
	}
	return false
}
