package vrrpd

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// reportSource passes the instance's source address to the Router: the configured one, or else its
// interface's.
func (p *process) reportSource(i *instance) {
	fault, source := "", i.cfg.Source
	if !source.IsValid() {
		source = i.settings.VirtualSource.Addr()
		if !source.IsValid() {
			source = p.ownAddress(i)
		}
		if !source.IsValid() {
			fault = fmt.Sprintf("interface %s has no address to send from", p.virtuals.base(i.cfg.Key.Interface))
		}
	} else if i.settings.TrackSrc && !p.onHost(source) {
		fault = fmt.Sprintf("source address %s is not on this host", source)
	}
	if p.waitsForSource(i, fault == "") {
		return
	}
	fault = cmp.Or(p.multicastOff(i), fault)
	p.updateStaying(i)
	if source.IsValid() {
		p.speaker.Inject(&vrrp.SourceChanged{Instance: i.id, Source: source})
	}
	p.track("source:"+i.cfg.Name, fault)
}

// updateStaying works out whether an address of the instance remains on the host while it is not
// master, and has to be silenced by the gate then. That is so in three cases:
//   - The instance is the address owner. A backup answers for the address while it is in FAULT.
//   - The address is the interface's only one, and removing it would cut the host off. It is
//     silenced without a lease, provided that the host is reachable by another address.
//   - A cloud provider puts the address on every node, and it is not the host's only one.
func (p *process) updateStaying(i *instance) {
	own := p.planner.Keeps(plan.ID(i.id)) // with IPv6, adverts come from another address
	owner := i.cfg.Priority == vrrp.Owner
	shares := own.IsValid() && !owner
	ownersAddress := owner && own.IsValid()
	leasedOnlyAddress := shares && i.settings.Leases() && p.planner.Reachable()
	deliveredByCloud := i.settings.Delivered && !owner && !shares
	stays := ownersAddress || leasedOnlyAddress || deliveredByCloud
	if stays != i.stays {
		i.stays, p.gates.stale = stays, true
		if !i.holding && (!stays || i.silentFirst()) {
			p.gates.unguard(i)
		}
	}
	if !shares || i.shares {
		return
	}
	i.shares = true
	answers := "and answers even while another node is MASTER"
	if stays {
		answers = "but is silenced while this node has no lease"
	}
	p.event(reasoncode.OnlyAddress, i.cfg.Name, fmt.Sprintf("%s is the only address of interface %s, so it stays there %s. Give the host an address of its own.", own, i.settings.Base, answers))
}

// multicastOff returns a fault if a multicast instance's interface has multicast off. Other routers
// may not hear its adverts, and the card receives none. A master only raises an alarm, and keeps
// its addresses.
func (p *process) multicastOff(i *instance) string {
	l := p.planner.Link(i.cfg.Key.Interface)
	if i.cfg.Key.Unicast || i.settings.UDP || l == nil || l.Multicast {
		i.multicastLost = false
		return ""
	}
	text := fmt.Sprintf("multicast is switched off on interface %s: run ip link set %s multicast on, or use unicast_peer", l.Name, l.Name)
	if !i.holding {
		return text
	}
	if !i.multicastLost {
		i.multicastLost = true
		p.event(reasoncode.MulticastOff, i.cfg.Name, text)
	}
	return ""
}

// ownAddress returns the default source address: the first address of the instance's interface.
func (p *process) ownAddress(i *instance) netip.Addr {
	a := p.primary(i)
	if !a.IsValid() && p.derivesSource(i) {
		if below := p.planner.Link(p.virtuals.wanted[i.cfg.Key.Interface].Parent); below != nil {
			return below.HardwareAddr.LinkLocal()
		}
	}
	return a
}

// derivesSource reports whether the instance needs no address on its interface. With IPv6 a VMAC derives one
// from its parent's MAC address, as in keepalived.
func (p *process) derivesSource(i *instance) bool {
	return i.cfg.Key.Family == 6 && p.virtuals.wanted[i.cfg.Key.Interface].Kind == netif.MACVLAN
}

// primary returns the first address of the instance's interface that is no VIP, or else a VIP that
// is the host's own.
func (p *process) primary(i *instance) netip.Addr {
	l := p.planner.Link(p.virtuals.base(i.cfg.Key.Interface))
	if l == nil {
		return netip.Addr{}
	}
	var own netip.Addr
	six := i.cfg.Key.Family == 6
	for _, a := range l.Addrs {
		switch addr := a.Addr(); {
		case addr.Is6() != six || six && !addr.IsLinkLocalUnicast():
		case !p.vips[addr]:
			return addr
		case !own.IsValid() && i.owns(addr) && p.planner.Own(l, a):
			own = addr
		}
	}
	return own
}

func (p *process) onHost(a netip.Addr) bool {
	for _, l := range p.links {
		for _, x := range l.Addrs {
			if x.Addr() == a {
				return true
			}
		}
	}
	return false
}

// hasSource reports whether the instance still has an address to send from. Without one it is about
// to release everything. Addresses restored in between would become the primary ones, and removing
// them would later take the host's own address along.
func (p *process) hasSource(i *instance) bool {
	source := i.cfg.Source
	if source.IsValid() {
		return !i.settings.TrackSrc || p.onHost(source)
	}
	return i.settings.VirtualSource.IsValid() || p.ownAddress(i).IsValid()
}

// sourceGrace is how long a master continues without its source address. A restarting network
// manager removes it and adds it back.
const sourceGrace = 200 * time.Millisecond

// waitsForSource reports whether the loss of a master's source address is still within sourceGrace.
// If the address returns in time, it restores what the kernel removed with it.
func (p *process) waitsForSource(i *instance, has bool) bool {
	now := speaker.Now()
	switch {
	case has && i.sourceLostAt != 0:
		i.sourceLostAt = 0
		if i.holding {
			p.log.Warn("the source address was missing: restoring what the kernel removed with it", "instance", i.cfg.Name)
			p.event(reasoncode.AddressRestored, i.cfg.Name, "another program replaced the interface's addresses: restoring what the kernel removed with them")
			p.restore(i)
			p.scheduleRerun(i)
		}
		return false
	case has || !i.holding || i.settings.YieldLost:
		i.sourceLostAt = 0
		return false
	case i.sourceLostAt == 0:
		i.sourceLostAt = now
		p.sourceGraceEnd = sooner(p.sourceGraceEnd, now.Add(sourceGrace))
		return true
	}
	return now.Sub(i.sourceLostAt) < sourceGrace
}

// sourcesDue reports the source addresses that are still missing after sourceGrace.
func (p *process) sourcesDue(now vrrp.Instant) {
	p.sourceGraceEnd = 0
	for _, i := range p.instances {
		if i == nil || i.sourceLostAt == 0 {
			continue
		}
		p.reportSource(i)
		if until := i.sourceLostAt.Add(sourceGrace); until > now {
			p.sourceGraceEnd = sooner(p.sourceGraceEnd, until)
		}
	}
}
