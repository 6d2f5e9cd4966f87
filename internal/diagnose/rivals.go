package diagnose

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// This file finds addresses that several virtual routers share on one LAN. Nodes with different
// virtual_router_ids do not hear each other, so both may hold, and clients reach either.

type port struct{ node, dev string }

func (v *view) port() port { return port{v.node.Name, v.inst.Interface} }

// lans groups the interfaces of different nodes into LANs: first those that run the same virtual
// router, then those with a common subnet. Two interfaces of one node are always two LANs, even
// with the same private subnet.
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

// join merges the LANs of two ports, unless some node has an interface in each.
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

// networks returns the interface's subnets, except the link-local one that every LAN has.
func (v *view) networks() []netip.Prefix {
	var out []netip.Prefix
	for _, p := range ipc.ParsePrefixes(v.node.Networks[v.inst.Interface]) {
		if !p.IsSingleIP() && !p.Addr().IsLinkLocalUnicast() && !slices.Contains(out, p.Masked()) {
			out = append(out, p.Masked())
		}
	}
	return out
}

type place struct {
	address string
	lan     int
	dev     string // set if it differs from the interface of the adverts
}

// rival is a node that holds an address as part of another virtual router. of is our router's
// holder, and since is how long both have held.
type rival struct {
	address string
	*view
	of    *view
	since time.Duration
}

// claim says that a node holds an address as part of router r.
type claim struct {
	r *router
	v *view
}

// findRivals finds nodes that hold a router's addresses as part of another router on the same LAN.
// If a router has no holder and such a node has all its addresses, that node counts as its holder.
func findRivals(routers []*router, now time.Time) {
	if !overlap(routers) {
		return
	}
	l := lansOf(routers)
	at := map[place][]claim{}
	for _, r := range routers {
		for _, v := range r.holding() {
			for a, dev := range v.inst.Addresses {
				k := place{phrase.BareAddress(a), l.of[v.port()], dev}
				at[k] = append(at[k], claim{r, v})
			}
		}
	}
	for _, r := range routers {
		r.rivals = r.rivalsAt(at, l)
		for _, x := range r.rivals {
			if r.held != status.ByTwo {
				r.held, r.lasts = status.ByTwo, x.since
			}
			r.lasts = max(r.lasts, x.since)
			if !slices.Contains(r.names, x.node.Name) {
				r.names = append(slices.Clone(r.names), x.node.Name)
			}
		}
		if len(r.names) == 0 && r.foreign == "" {
			r.adoptOtherHolder(at, l, now)
		}
	}
}

// overlap reports whether any address belongs to two virtual routers.
func overlap(routers []*router) bool {
	in := make(map[string]*router, len(routers))
	for _, r := range routers {
		for _, v := range r.views {
			for a := range v.inst.Addresses {
				if a = phrase.BareAddress(a); in[a] != nil && in[a] != r {
					return true
				}
				in[a] = r
			}
		}
	}
	return false
}

// rivalsAt returns the other nodes that hold the same addresses as r's holders.
func (r *router) rivalsAt(at map[place][]claim, l *lans) []rival {
	var out []rival
	for _, v := range r.holding() {
		for a, dev := range v.inst.Addresses {
			for _, c := range at[place{phrase.BareAddress(a), l.of[v.port()], dev}] {
				if c.r != r && c.v.node != v.node {
					out = append(out, rival{phrase.BareAddress(a), c.v, v, min(v.age(), c.v.age())})
				}
			}
		}
	}
	return out
}

// adoptOtherHolder sets the holder of a vacant router if one node holds all its addresses
// otherwise.
func (r *router) adoptOtherHolder(at map[place][]claim, l *lans, now time.Time) {
	var by *claim
	for _, v := range r.views {
		for a, dev := range v.inst.Addresses {
			found := at[place{phrase.BareAddress(a), l.of[v.port()], dev}]
			if len(found) == 0 || by != nil && by.v.node != found[0].v.node {
				return
			}
			by = &found[0]
		}
	}
	if by != nil {
		r.held, r.names, r.first, r.since = status.ByOne, []string{by.v.node.Name}, by.v, localTime(by.v.node, by.v.inst.Since, now)
	}
}

// mergeRenumbered merges routers that differ only in their VRID: they have the same name, addresses
// and LAN, on different nodes.
func mergeRenumbered(routers []*router) []*router {
	type name struct {
		family int
		name   string
	}
	by := make(map[name][]*router, len(routers))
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
				if !gone[r] && !gone[other] && r.sameButForVRID(other) {
					r.views, gone[other] = append(r.views, other.views...), true
				}
			}
		}
	}
	return slices.DeleteFunc(routers, func(r *router) bool { return gone[r] })
}

func (r *router) sameButForVRID(other *router) bool {
	for _, v := range other.views {
		if slices.ContainsFunc(r.views, func(x *view) bool { return x.node == v.node }) {
			return false
		}
	}
	a, b := r.views[0], other.views[0]
	return a.sharesAddress(b) && a.mayReach(b) && b.mayReach(a)
}

// sharesAddress reports whether two instances have an address in common. A link-local address such
// as fe80::1 may exist on every VLAN, so for it the subnets decide, or else the names.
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
