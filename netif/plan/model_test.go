package plan_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// daemon is a small model of how the vrrp process uses a Planner.
type daemon struct {
	*plan.Planner
	k     *kernel
	wants map[plan.ID]plan.Want
	holds map[plan.ID]bool
	// granted are the leased addresses that a holder may have.
	granted map[plan.ID]map[netip.Addr]bool
	trace   func(format string, args ...any)
}

func (d *daemon) do(what string, c *plan.Change) {
	d.trace("%s:\n%s", what, c)
	d.k.apply(c)
}

// turn handles some of the pending notifications.
func (d *daemon) turn(some int) {
	var came []string
	for _, ev := range d.k.queue[:some] {
		if l, ok := ev.(netif.LinkChanged); ok {
			was := d.Links[l.Link.Index]
			if l.Link.AdminUp && (was == nil || !was.AdminUp || was.Name != l.Link.Name) {
				came = append(came, l.Link.Name)
			}
		}
		d.trace("notified: %#v", ev)
		d.See(ev)
	}
	d.k.queue = d.k.queue[some:]
	var lost []plan.Loss
	if d.Doubtful() {
		d.Look(d.k.list())
		var c *plan.Change
		c, lost = d.Drift()
		d.do("drift", c)
	}
	d.do("restore", d.Restore(plan.Lost, d.Using(came)...))
	for _, x := range lost {
		d.do("repair", d.Restore(plan.Tracked, x.Of))
	}
}

func (d *daemon) settle(t *rapid.T) {
	for turns := 0; len(d.k.queue) > 0 || d.Doubtful(); turns++ {
		if turns > 50 {
			t.Fatalf("the state does not settle: %v", d.k.queue)
		}
		d.turn(len(d.k.queue))
	}
}

var (
	virtual = []string{"10.0.0.100/24", "10.0.0.100/32", "10.0.0.101/24", "10.0.1.100/24", "fd00::100/64", "fd00::100/128"}
	own     = []string{"10.0.0.1/24", "10.0.0.2/24", "10.0.1.1/24", "fd00::1/64"}
	names   = []string{"eth0", "eth1", "tmp0"}
)

func drawWant(t *rapid.T) plan.Want {
	w := plan.Want{Home: "eth0", SparesOwn: true, Untouched: rapid.IntRange(0, 9).Draw(t, "untouched") == 0}
	seen := map[netip.Addr]bool{}
	for _, text := range rapid.SliceOfNDistinct(rapid.SampledFrom(virtual), 1, 3, rapid.ID).Draw(t, "addresses") {
		a := netif.VIP(netip.MustParsePrefix(text), rapid.SampledFrom(names[:2]).Draw(t, "dev"))
		if !seen[a.Prefix.Addr()] {
			w.Addresses = append(w.Addresses, a)
		}
		seen[a.Prefix.Addr()] = true
	}
	for n := range rapid.IntRange(0, 2).Draw(t, "routes") {
		r := netif.Route{Dst: netip.MustParsePrefix(fmt.Sprintf("172.%d.0.0/16", 16+n)), Dev: w.Addresses[0].Dev}
		if a := w.Addresses[0].Prefix.Addr(); a.Is4() && n == 1 {
			r.Src, r.Dst = a, netip.MustParsePrefix(fmt.Sprintf("172.%d.%d.0/24", 20+a.As4()[2], a.As4()[3]))
		}
		w.Routes = append(w.Routes, r)
	}
	if rapid.Bool().Draw(t, "rule") {
		w.Rules = []netif.Rule{{From: netip.PrefixFrom(w.Addresses[0].Prefix.Addr(), w.Addresses[0].Prefix.Addr().BitLen()), Table: 100, Priority: 100}}
	}
	if rapid.IntRange(0, 2).Draw(t, "leased") == 0 {
		w.SparesOwn = false
		for _, a := range w.Addresses {
			w.Leased = append(w.Leased, a.Prefix.Addr())
		}
	}
	return w
}

func (d *daemon) configure(t *rapid.T) {
	var next []plan.Owner
	var left []plan.ID
	for id := range plan.ID(3) {
		if _, there := d.wants[id]; there && rapid.IntRange(0, 2).Draw(t, "stays") == 0 {
			continue
		}
		if rapid.IntRange(0, 4).Draw(t, "removed") == 0 {
			left = append(left, id)
			continue
		}
		w := drawWant(t)
		if d.holds[id] {
			had := d.granted[id]
			d.granted[id] = map[netip.Addr]bool{}
			for _, a := range d.wants[id].Addresses {
				d.granted[id][a.Prefix.Addr()] = had[a.Prefix.Addr()] || len(d.wants[id].Leased) == 0
			}
		}
		d.wants[id] = w
		next = append(next, plan.Owner{ID: id, Want: w})
	}
	d.do(fmt.Sprintf("configure %+v", next), d.Configure(next...))
	for _, id := range left {
		if _, there := d.wants[id]; there {
			d.do(fmt.Sprint("release ", id), d.Release(id))
			d.Forget(id)
			delete(d.wants, id)
			delete(d.holds, id)
		}
	}
	for id := range d.wants {
		d.do("restore", d.Restore(plan.Lost, id))
	}
}

// may reports whether an instance is allowed to have an address.
func (d *daemon) may(id plan.ID, a netip.Addr) bool {
	return d.holds[id] && (len(d.wants[id].Leased) == 0 || d.granted[id][a])
}

func (d *daemon) hold(id plan.ID) {
	d.holds[id], d.granted[id] = true, map[netip.Addr]bool{}
	for _, a := range d.wants[id].Addresses {
		d.granted[id][a.Prefix.Addr()] = true
	}
}

// check compares the kernel model with what each instance should have.
func (d *daemon) check(t *rapid.T) {
	if len(d.k.wrong) > 0 {
		t.Fatal(d.k.wrong)
	}
	isVirtual := map[netip.Addr]bool{}
	for _, w := range d.wants {
		for _, a := range w.Addresses {
			isVirtual[a.Prefix.Addr()] = true
		}
	}
	for id, w := range d.wants {
		for _, a := range w.Addresses {
			l := d.k.named(a.Dev)
			if l == nil || !l.Up {
				continue
			}
			has := slices.ContainsFunc(l.addrs, func(x address) bool { // IPv6 can serve one prefix length
				return x.prefix == a.Prefix || a.Prefix.Addr().Is6() && x.prefix.Addr() == a.Prefix.Addr()
			})
			if d.may(id, a.Prefix.Addr()) && !has {
				t.Fatalf("%d holds and lacks %s: %v", id, a, l.addrs)
			}
		}
		for _, r := range w.Routes {
			l := d.k.named(r.Dev)
			if d.holds[id] && l != nil && l.Up && !d.k.hasRoute(l, r) && (!r.Src.IsValid() || d.may(id, r.Src) && d.k.hasAddr(l, r.Src)) {
				t.Fatalf("%d holds and lacks the route %s", id, r)
			}
		}
		for _, r := range w.Rules {
			if d.holds[id] && !slices.Contains(d.k.rules, r) {
				t.Fatalf("%d holds and lacks the rule %s", id, r)
			}
		}
	}
	d.checkSurplus(t, isVirtual)
}

func (d *daemon) checkSurplus(t *rapid.T, isVirtual map[netip.Addr]bool) {
	for _, l := range d.k.links {
		for _, a := range l.addrs {
			if !isVirtual[a.prefix.Addr()] {
				if !a.host {
					t.Fatalf("%s stays on %s, and is in no configuration", a.prefix, l.Name)
				}
				continue
			}
			alone := !slices.ContainsFunc(l.addrs, func(x address) bool {
				return x.prefix.Addr().Is6() == a.prefix.Addr().Is6() && !isVirtual[x.prefix.Addr()]
			})
			var wanted, named, spared bool
			for id, w := range d.wants {
				for _, x := range w.Addresses {
					if x.Prefix.Addr() != a.prefix.Addr() {
						continue
					}
					wanted = wanted || d.may(id, x.Prefix.Addr()) && x.Dev == l.Name && x.Prefix == a.prefix
					named = named || x.Dev == l.Name || w.Home == l.Name
					spared = spared || w.Untouched || w.SparesOwn && w.Home == l.Name && alone
				}
			}
			if !wanted && (!a.host || named && !spared) {
				t.Fatalf("%s is on %s, where nobody holds it (of the host: %v)", a.prefix, l.Name, a.host)
			}
		}
	}
	for _, r := range d.k.routes {
		if !slices.ContainsFunc([]plan.ID{0, 1, 2}, func(id plan.ID) bool {
			return d.holds[id] && slices.ContainsFunc(d.wants[id].Routes, func(x netif.Route) bool {
				return x.Dst == r.dst && x.Src == r.src && d.k.links[r.index].Name == x.Dev
			})
		}) {
			t.Fatalf("the route to %s stays, and nobody holds it", r.dst)
		}
	}
	for _, r := range d.k.rules {
		if !slices.ContainsFunc([]plan.ID{0, 1, 2}, func(id plan.ID) bool { return d.holds[id] && slices.Contains(d.wants[id].Rules, r) }) {
			t.Fatalf("the rule %s stays, and nobody holds it", r)
		}
	}
}

// Configuration changes, state changes, other programs and interface events occur in any order, and
// the kernel's notifications may be late. Once everything settles, the kernel has the desired
// state, and the host has lost nothing of its own.
func TestKernelConvergesToTheDesiredState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := &daemon{Planner: plan.New(), k: newKernel(), wants: map[plan.ID]plan.Want{}, holds: map[plan.ID]bool{}, granted: map[plan.ID]map[netip.Addr]bool{}, trace: t.Logf}
		d.k.addLink("eth0")
		d.k.addLink("eth1")
		d.k.addAddr(d.k.named("eth0"), netip.MustParsePrefix("10.0.0.1/24"), true)
		d.k.queue = nil
		d.Read(d.k.list())
		d.configure(t)
		device := func() *device {
			var all []int
			for index := range d.k.links {
				all = append(all, index)
			}
			slices.Sort(all)
			if len(all) == 0 {
				d.k.addLink("eth0")
				return d.k.named("eth0")
			}
			return d.k.links[rapid.SampledFrom(all).Draw(t, "link")]
		}
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			id := plan.ID(rapid.IntRange(0, 2).Draw(t, "instance"))
			_, there := d.wants[id]
			switch kind := rapid.IntRange(0, 17).Draw(t, "kind"); kind {
			case 0:
				d.configure(t)
			case 1, 2, 3:
				if there && !d.holds[id] {
					d.hold(id)
					d.do(fmt.Sprint("hold ", id), d.Hold(id))
				}
			case 4, 5:
				if there {
					delete(d.holds, id)
					d.do(fmt.Sprint("release ", id), d.Release(id))
				}
			case 6:
				if there && d.holds[id] {
					d.hold(id)
					d.do(fmt.Sprint("grant ", id), d.Grant(id))
				}
			case 7:
				d.k.addAddr(device(), netip.MustParsePrefix(rapid.SampledFrom(slices.Concat(virtual, own)).Draw(t, "address")), true)
			case 8:
				if l := device(); len(l.addrs) > 0 {
					d.k.delAddr(l, rapid.SampledFrom(l.addrs).Draw(t, "address").prefix, true)
				}
			case 9:
				if to := rapid.SampledFrom(names).Draw(t, "name"); d.k.named(to) == nil {
					d.k.rename(device(), to)
				}
			case 10:
				d.k.switchTo(device(), rapid.Bool().Draw(t, "up"))
			case 11:
				if name := rapid.SampledFrom(names).Draw(t, "name"); d.k.named(name) == nil {
					d.k.addLink(name)
				} else {
					d.k.delLink(d.k.named(name))
				}
			case 12:
				if len(d.k.routes) > 0 {
					d.k.delRoute(rapid.IntRange(0, len(d.k.routes)-1).Draw(t, "route"))
				}
			case 13:
				if len(d.k.rules) > 0 {
					d.k.delRule(rapid.IntRange(0, len(d.k.rules)-1).Draw(t, "rule"))
				}
			case 14:
				if rapid.IntRange(0, 5).Draw(t, "overrun") == 0 {
					d.k.queue = nil
					d.Read(d.k.list())
					c, _ := d.Drift()
					d.do("drift", c)
					d.do("all", d.Restore(plan.Lost, 0, 1, 2))
				}
			default:
				d.turn(rapid.IntRange(0, len(d.k.queue)).Draw(t, "notices"))
			}
		}
		d.settle(t)
		d.check(t)
	})
}
