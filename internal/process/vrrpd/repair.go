package vrrpd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// repairs counts how often other programs have deleted each address, route or rule of a master.
type repairs struct {
	first time.Time
	count map[string]int
	mass  time.Time // when the last mass deletion began
}

// A deletion by another program is repaired at once, unless the instance has lost_address yield.
// The fourth deletion of the same object within
// a minute hands the instance over, because two programs that undo each other help nobody. A mass
// deletion, as when a network manager restarts, counts once per object even if it takes several
// rounds: `ip addr flush` retries for addresses that were restored meanwhile.
const (
	repairLimit  = 3
	repairWindow = time.Minute
	massSize     = 8
	massTime     = 500 * time.Millisecond
)

// repair restores the wanted state after the kernel's notifications of one turn of the loop. It
// restores what disappeared with an interface that is back, and what other programs have deleted,
// unless the instance hands over. It removes virtual addresses that others have added while this
// node is not master.
func (p *process) repair() {
	var lost []plan.Loss
	if p.planner.Doubtful() {
		p.readAddresses() // the notifications of this process's own changes lag behind
		var c *plan.Change
		c, lost = p.planner.Drift()
		p.reportForeign(c)
		p.apply(c)
	}
	back := p.planner.Using(p.linksUp)
	p.linksUp = p.linksUp[:0]
	if len(back) > 0 {
		first, _ := slices.BinarySearch(back, 0)
		// static objects and lent source addresses
		p.apply(p.planner.Restore(plan.Tracked, back[:first]...))
		p.apply(p.planner.Restore(plan.Lost, back[first:]...))
		p.announceFor(back[first:])
	}
	for _, x := range lost {
		i := p.lookup(vrrp.InstanceID(x.Of))
		switch {
		case slices.Contains(back, x.Of):
		case i == nil: // static, or lent to a virtual interface
			p.restoreUnowned(x.Of)
		case p.hasSource(i):
			if what := p.missing(i, &x); len(what) > 0 && i.holding {
				p.handleLoss(i, what)
			}
		}
	}
	if len(back)+len(lost) > 0 {
		p.reportStatics()
	}
	p.announceNewMACs()
}

// restoreUnowned restores static objects, or the source addresses of virtual interfaces. No
// other node can take those over, so a repair that does not stick backs off.
func (p *process) restoreUnowned(id plan.ID) {
	object := "A static address, route or rule"
	if id == plan.Lent {
		object = lentSources
	}
	p.backoff.attempt(speaker.Now, object, func() {
		p.apply(p.planner.Restore(plan.Tracked, id))
		p.reportStatics()
	})
}

// announceNewMACs announces the addresses on interfaces whose MAC address has changed. Neighbours
// would keep sending to the old one.
func (p *process) announceNewMACs() {
	if len(p.macChanged) == 0 {
		return
	}
	var list []vrrp.Announce
	for _, i := range p.instances {
		if i != nil && i.holding && slices.ContainsFunc(p.macChanged, func(dev string) bool { return i.byIf.on(dev) >= 0 }) {
			list = append(list, i.announcement())
		}
	}
	p.macChanged = p.macChanged[:0]
	p.claims.stale = true
	p.Announce(list)
}

// announceFor announces the addresses of those owners that are master.
func (p *process) announceFor(owners []plan.ID) {
	var list []vrrp.Announce
	for _, id := range owners {
		if i := p.lookup(vrrp.InstanceID(id)); i != nil && i.holding {
			list = append(list, vrrp.Announce{Instance: i.id, Repeat: 1})
		}
	}
	p.Announce(list)
}

// reportForeign reports the virtual addresses that other programs have added while this node is not
// master. After repairLimit removals an address is left alone, to end the fight.
func (p *process) reportForeign(c *plan.Change) {
	now := time.Now()
	for _, n := range c.Foreign {
		a := &c.Del[n]
		x := p.foreignAdds[a.Prefix.Addr()]
		if now.Sub(x.first) > repairWindow {
			x = foreignEntry{first: now}
		}
		x.count++
		p.foreignAdds[a.Prefix.Addr()] = x
		text := fmt.Sprintf("%s was added by another program while this node does not hold it, removing it", a)
		if x.count > repairLimit {
			text = fmt.Sprintf("%s was added by another program %d times within %s while this node does not hold it, no longer "+
				"removing it. Find the program that adds it.", a, x.count, repairWindow)
			p.planner.Leave(a.Prefix.Addr())
		}
		p.log.Warn(text)
		p.event(reasoncode.AddressAddedElsewhere, "", text)
	}
}

// foreignEntry counts how often another program has added an address.
type foreignEntry struct {
	first time.Time
	count int
}

// missing names what a holder has lost. Only the kernel knows whether a route or rule is gone, so
// each one is added again to find out. The holder may resign while the task is suspended.
func (p *process) missing(i *instance, x *plan.Loss) (what []string) {
	for _, a := range x.Addresses {
		what = append(what, a.Prefix.String())
	}
	readd := func(kind string, object fmt.Stringer, add func(*netif.Kernel) (int, []error)) {
		if !i.holding {
			return
		}
		var added int
		var errs []error
		p.kernel.do(func(k *netif.Kernel, _ *netif.Sysctls) { added, errs = add(k) })
		err := errors.Join(errs...)
		if err != nil {
			p.reportRejected(x.Of, kind, err)
		}
		if err != nil || added > 0 {
			what = append(what, kind+" "+object.String())
		}
	}
	for _, r := range x.Routes {
		readd("route", r, func(k *netif.Kernel) (int, []error) {
			added, errs := k.RestoreRoutes([]netif.Route{r})
			if added > 0 && x.Replaced && r.Is6() {
				errs = append(errs, k.ReplaceRoute(r))
			}
			return added, errs
		})
	}
	for _, r := range x.Rules {
		readd("rule", r, func(k *netif.Kernel) (int, []error) { return k.RestoreRules([]netif.Rule{r}) })
	}
	return what
}

// handleLoss restores what another program has deleted, or hands the instance over.
func (p *process) handleLoss(i *instance, what []string) {
	now := time.Now()
	if i.repairs.count == nil || now.Sub(i.repairs.first) > repairWindow {
		i.repairs = repairs{first: now, count: map[string]int{}}
	}
	worst, often := "", 0
	another := now.Sub(i.repairs.mass) < massTime // another round of the same mass deletion
	if !another && len(what) > massSize {
		i.repairs.mass = now
	}
	for _, w := range what {
		if !another {
			i.repairs.count[w]++
		}
		if n := i.repairs.count[w]; n > often {
			worst, often = w, n
		}
	}
	all := strings.Join(what, ", ")
	switch {
	case i.settings.YieldLost:
		p.yieldLost(i, all)
	case often > repairLimit:
		p.event(reasoncode.AddressKeepsVanishing, i.cfg.Name, fmt.Sprintf("%s was deleted by another program %d times within %s: handing over. Find the program that deletes it.", worst, often, repairWindow))
		p.speaker.Inject(&vrrp.AddressLost{Instance: i.id, What: worst})
	default:
		p.log.Warn("deleted by another program: adding it again", "instance", i.cfg.Name, "what", all)
		p.event(reasoncode.AddressRestored, i.cfg.Name, all+" was deleted by another program: added again")
		i.disruption.isReordered = true
		p.restore(i)
		p.scheduleRerun(i)
	}
}

// restore adds a master's missing addresses, routes and rules, except those with no_track, and
// announces all its addresses.
func (p *process) restore(i *instance) {
	p.apply(p.planner.Restore(plan.Tracked, plan.ID(i.id)))
	if i.holding { // it may have resigned while the task was suspended
		p.announce(i, i.byIf, 1)
	}
}
