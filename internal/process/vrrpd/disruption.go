package vrrpd

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file completes a repair, so that the holder is as well off as after a transition.
//
// The kernel deletes routes together with an address or an interface, so the MASTER scripts, which may have
// added some, run again. The virtual addresses are put behind the host's own.

// disruption is what other programs have done to a master since it took its addresses.
type disruption struct {
	// cause names an outage of an interface or of the source address. It may have ended before the
	// trackers were updated. It is empty if there was none.
	cause string
	// isReordered is set once an address was deleted from one of the instance's interfaces.
	isReordered bool
	rerun       rerun
}

// yield makes a master resign because of another program's change.
func (p *process) yield(i *instance, what, event string) {
	i.disruption = disruption{}
	p.event(reasoncode.AddressYielded, i.cfg.Name, event)
	p.speaker.Inject(&vrrp.AddressLost{Instance: i.id, What: what})
}

// yieldLost hands over a master with lost_address yield.
func (p *process) yieldLost(i *instance, what string) {
	p.yield(i, what, what+" was deleted by another program: handing over (lost_address yield)")
}

// noteOutage records that an interface was switched off or deleted. It concerns the masters that it
// would have put into FAULT, had it lasted.
func (p *process) noteOutage(dev string) {
	if !p.watched[dev] {
		return
	}
	link, virtual := vrrp.Track{ID: vrrp.TrackerID("link:" + dev)}, vrrp.Track{ID: vrrp.TrackerID("vmac:" + dev)}
	for _, i := range p.instances {
		if i == nil || !i.holding {
			continue
		}
		if slices.Contains(i.cfg.Trackers, link) || slices.Contains(i.cfg.Trackers, virtual) {
			i.disruption.cause = "the routing of interface " + dev
		}
	}
}

// noteAddressRemoved records that another program has deleted one of the host's own addresses.
func (p *process) noteAddressRemoved(ev netif.AddrRemoved) {
	dev := p.links[ev.Index].Name
	if !p.watched[dev] && !p.planner.Configured(dev) {
		return
	}
	for _, i := range p.instances {
		if i == nil || !i.holding {
			continue
		}
		i.disruption.isReordered = i.disruption.isReordered || i.byIf.on(dev) >= 0
		if p.hasSource(i) {
			continue
		}
		i.repairs = repairs{} // a network manager reconfigures the interface, and does not fight for our objects
		if !p.waitsForSource(i, false) {
			i.disruption.cause = ev.Prefix.String()
		}
	}
}

// completeRepairs handles the disruptions of the masters that no tracker has put into FAULT.
func (p *process) completeRepairs() {
	for _, i := range p.instances {
		if i == nil || !i.holding {
			continue
		}
		if cause := i.disruption.cause; cause != "" && i.settings.YieldLost {
			p.yieldLost(i, cause)
		} else if cause != "" {
			i.disruption.cause = ""
			p.scheduleRerun(i)
		}
		if i.disruption.isReordered && !i.sparesAddresses() && p.displacedAddress(i).IsValid() {
			p.restoreOrder(i)
		}
	}
}

// restoreOrder removes the virtual addresses that precede one of the host's own, and adds them again. It
// hands over with lost_address yield, and if that does not help.
func (p *process) restoreOrder(i *instance) {
	const problem = " was added behind a virtual address, which has become the host's source address: "
	var tried []netip.Prefix
	for {
		p.readAddresses() // notifications may have left another order than the kernel's
		own := p.displacedAddress(i)
		if !own.IsValid() || !i.holding {
			return
		}
		if i.settings.YieldLost || slices.Contains(tried, own) {
			p.yield(i, own.String(), own.String()+problem+"handing over")
			return
		}
		tried = append(tried, own)
		p.event(reasoncode.AddressRestored, i.cfg.Name, own.String()+problem+"restoring the order")
		p.apply(p.planner.Withdraw(plan.ID(i.id), own.Masked()))
		p.apply(p.planner.Restore(plan.Lost, plan.ID(i.id)))
		p.scheduleRerun(i)
	}
}

// displacedAddress returns one of the host's own IPv4 addresses that follows an address of the instance
// in the same subnet, or the zero value. The kernel sends from the first address of a subnet.
func (p *process) displacedAddress(i *instance) netip.Prefix {
	for _, on := range i.byIf {
		l := p.planner.Link(on.dev)
		if l == nil {
			continue
		}
		isOurs := func(a netip.Prefix) bool { return slices.Contains(on.vips, a.Addr()) }
		isOwn := func(a netip.Prefix) bool { return !p.vips[a.Addr()] && !slices.Contains(l.Marked, a) }
		if own := firstDisplaced(l.Addrs, isOurs, isOwn); own.IsValid() {
			return own
		}
	}
	return netip.Prefix{}
}

// firstDisplaced returns the first own IPv4 address of a subnet if one of ours precedes it.
func firstDisplaced(addrs []netip.Prefix, isOurs, isOwn func(netip.Prefix) bool) netip.Prefix {
	oursLeads := map[netip.Prefix]bool{} // by subnet, once either kind has appeared
	for _, a := range addrs {
		leads, isDecided := oursLeads[a.Masked()]
		ownLeads := isDecided && !leads
		if !a.Addr().Is4() || a.IsSingleIP() || ownLeads {
			continue
		}
		switch {
		case isOwn(a) && leads:
			return a
		case isOwn(a):
			oursLeads[a.Masked()] = false
		case isOurs(a):
			oursLeads[a.Masked()] = true
		}
	}
	return netip.Prefix{}
}
