package vrrpd

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// readLinks rereads the state of all interfaces from the kernel.
func (p *process) readLinks() {
	links, err := p.dumpLinks()
	if err != nil {
		p.log.Error("cannot list interfaces, keeping the last known state", "err", err)
		return
	}
	p.applyLinks(links)
}

// applyLinks applies a dump of all interfaces. A change that has not lasted long enough keeps
// waiting, unless the dump shows that it is over; that notification may have been lost. Virtual
// interfaces are not debounced.
func (p *process) applyLinks(links []netif.Link) {
	for n := range links {
		l := &links[n]
		old := p.links[l.Index]
		if _, virtual := p.virtuals.wanted[l.Name]; old != nil && !virtual {
			p.debounce.hold(old, l, p.delayOf(l.Name, l.Up))
		}
		p.virtuals.noteRename(old, l)
		if l.Up && (old == nil || !old.Up || old.Name != l.Name) {
			p.linksUp = append(p.linksUp, l.Name)
		}
		p.debounce.seenUp[l.Index] = p.debounce.seenUp[l.Index] || l.Up
	}
	p.planner.Read(links)
}

func (p *process) readMonitor() {
	dirty := false
	err := p.monitor.Drain(func(ev netif.Event) {
		switch ev := ev.(type) {
		case netif.LinkChanged:
			dirty = p.linkChanged(ev.Link) || dirty
		case netif.LinkGone:
			if p.planner.See(ev) {
				p.logLink(slog.LevelWarn, ev.Name, "interface deleted")
				p.debounce.forget(ev.Index)
				p.noteOutage(ev.Name)
				dirty = true
			}
		case netif.AddrAdded:
			dirty = p.planner.See(ev) && p.affectsSources(ev.Prefix.Addr()) || dirty
		case netif.AddrRemoved:
			if p.planner.See(ev) && p.affectsSources(ev.Prefix.Addr()) {
				p.noteAddressRemoved(ev)
				dirty = true
			}
		case netif.RouteRemoved, netif.RuleRemoved:
			p.planner.See(ev)
		case netif.FilterChanged:
			p.virtuals.settingsChanged()
		case netif.Overrun:
			p.log.Warn("netlink buffer overrun: rereading the kernel's state")
			p.readLinks()
			for _, l := range p.links {
				p.linksUp = append(p.linksUp, l.Name)
			}
			dirty = true
		}
	})
	if err != nil {
		p.log.Error("cannot read interface events", "err", err)
	}
	isDoubtful := p.planner.Doubtful() // a repair rereads the addresses, and later notifications are then no news
	p.repair()
	if dirty || p.sourcesMoved {
		p.publishLinks()
	}
	if dirty || isDoubtful {
		p.completeRepairs()
	}
}

// linkChanged updates one link, and reports whether anything relevant has changed.
func (p *process) linkChanged(l netif.Link) bool {
	old := p.links[l.Index]
	if old == nil {
		p.planner.See(netif.LinkChanged{Link: l})
		p.debounce.seenUp[l.Index] = l.Up
		p.logLink(slog.LevelInfo, l.Name, "interface appeared", "up", l.Up)
		if slices.Contains(p.cfg.Promoted, l.Name) {
			p.virtuals.tune(&p.cfg)
		}
		if l.AdminUp {
			p.linksUp = append(p.linksUp, l.Name)
		}
		return true
	}
	wasUp, isUp := old.Up, l.Up
	if x, waits := p.debounce.pending[l.Index]; waits {
		wasUp = x.up
	}
	p.debounce.hold(old, &l, p.delayOf(l.Name, l.Up))
	before := *old
	p.planner.See(netif.LinkChanged{Link: l})
	// The notifications of a new virtual interface may be stale, so repairVirtuals covers those.
	if _, isVirtual := p.virtuals.wanted[l.Name]; before.AdminUp && !l.AdminUp && !l.Up && !isVirtual {
		p.noteOutage(l.Name)
	}
	if isUp && !wasUp || before.Name != l.Name {
		// The kernel has silently dropped the IPv4 routes when the link went down.
		p.linksUp = append(p.linksUp, l.Name)
	}
	if before.Name != l.Name {
		p.logLink(slog.LevelWarn, before.Name, "interface renamed", "now", l.Name)
		if slices.Contains(p.cfg.Promoted, l.Name) {
			p.virtuals.tune(&p.cfg)
		}
		p.virtuals.noteRename(&before, &l)
		return true
	}
	p.gates.stale = p.gates.stale || before.Master != l.Master
	if before.HardwareAddr != l.HardwareAddr {
		// A bridge or a bond inherits the MAC address of one of its ports.
		p.logLink(slog.LevelWarn, l.Name, "MAC address of the interface changed: sending gratuitous ARP for its addresses", "from", before.HardwareAddr, "to", l.HardwareAddr)
		p.macChanged = append(p.macChanged, l.Name)
		return true
	}
	if before.MTU != l.MTU {
		return true
	}
	if before.Up == l.Up && before.AdminUp == l.AdminUp && before.Multicast == l.Multicast {
		return false
	}
	if before.Up == l.Up {
		p.logLink(slog.LevelInfo, l.Name, "interface changed", "up", l.Up)
	} else {
		p.logLinkState(l.Name, l.Up)
	}
	return true
}

// logLinkState logs a line that starts like keepalived's (process_if_status_change in
// keepalived_netlink.c), because operators search for it.
func (p *process) logLinkState(name string, up bool) {
	word := "down"
	if up {
		word = "up"
	}
	p.logLink(slog.LevelInfo, name, "Netlink reports "+name+" "+word+": interface changed", "up", up)
}

// logLink logs a change of an interface. Interfaces that the configuration does not use come and
// go all the time on a container host, so their changes are debug messages.
func (p *process) logLink(level slog.Level, name, message string, args ...any) {
	if !p.watched[name] && !p.planner.Configured(name) {
		level = slog.LevelDebug
	}
	p.log.Log(p.ctx, level, message, append([]any{"iface", name}, args...)...)
}

// watchedInterfaces returns the interfaces that instances track or create.
func watchedInterfaces(cfg *settings.VRRP) map[string]bool {
	names := map[string]bool{}
	for _, set := range cfg.Instances {
		for _, dev := range set.WatchLinks {
			names[dev] = true
		}
		for _, v := range set.Virtuals {
			names[v.Name], names[v.Parent] = true, true
		}
	}
	return names
}

// delayOf returns how long a change on an interface, or on its parent, has to last.
func (p *process) delayOf(dev string, up bool) time.Duration {
	for n := range p.cfg.Delays {
		d := &p.cfg.Delays[n]
		if d.Dev != dev && d.Dev != p.virtuals.base(dev) {
			continue
		}
		if up {
			return d.Up
		}
		return d.Down
	}
	return 0
}

// affectsSources reports whether an added or removed address can change a source address. A virtual
// address can only if an instance may send from it.
func (p *process) affectsSources(a netip.Addr) bool { return !p.vips[a] || p.sources[a] }

// routedMTU is the MTU assumed for routed adverts, as in keepalived.
const routedMTU = 1500

// publishLinks passes the current interfaces to the speaker, and updates the trackers that depend
// on them.
func (p *process) publishLinks() {
	p.gates.stale, p.sourcesMoved = true, false
	p.repairVirtuals()
	p.lendSources()
	usable := []speaker.Link{{Up: true, MTU: routedMTU}} // for adverts that name no interface
	ports := netif.Ports(p.links)
	for _, l := range p.links {
		on := speaker.Link{Index: l.Index, Name: l.Name, Up: l.Up, MTU: l.MTU, Prefixes: l.Addrs, MAC: l.HardwareAddr, Port: ports[l.Name]}
		if below := p.planner.Link(p.virtuals.base(l.Name)); below != nil {
			on.Prefixes, on.Base, on.NoARP = below.Addrs, below.Name, !below.Resolves() // the LAN is the parent's
		}
		for _, a := range on.Prefixes {
			if !p.vips[a.Addr()] {
				on.Own = append(on.Own, a.Addr())
			}
		}
		usable = append(usable, on)
	}
	p.speaker.SetLinks(usable)
	p.claims.stale = true
	p.virtuals.report(p.speaker)
	p.reportStatics()
	told := map[string]bool{}
	for _, i := range p.instances {
		if i == nil {
			continue
		}
		for _, dev := range i.settings.WatchLinks {
			if !told[dev] {
				told[dev] = true
				p.track("link:"+dev, p.linkFault(dev))
			}
		}
		p.reportConfig(i)
		p.reportKernel(i)
		p.reportSource(i)
	}
}

// linkFault returns why an interface cannot carry frames, or "" if it can.
func (p *process) linkFault(dev string) string {
	switch l := p.planner.Link(dev); {
	case l == nil:
		return "interface " + dev + " does not exist"
	case !l.AdminUp:
		return "interface " + dev + " is switched off"
	case !l.Up:
		return "interface " + dev + " has no carrier"
	case p.linkbeat.silent[dev]:
		return fmt.Sprintf("interface %s has no carrier according to its driver (%s)", dev, p.linkbeat.method[dev])
	}
	return ""
}
