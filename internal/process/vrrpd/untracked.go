package vrrpd

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp"
)

// untrackedLinks returns ipc.Snapshot.Untracked. views are those of all instances.
func (p *process) untrackedLinks(views []vrrp.InstanceView) (out map[string]ipc.Untracked) {
	var trackers map[vrrp.InstanceID][]vrrp.Contribution
	for n := range views {
		i := p.lookup(views[n].ID)
		if i == nil || !i.holding {
			continue
		}
		for _, dev := range i.interfaces() {
			if faultsWithout(views[n].Contributions, dev) {
				continue
			}
			if out == nil {
				out, trackers = map[string]ipc.Untracked{}, p.groupTrackers(views)
			}
			x, needsAddress := out[dev], p.sendsFrom(i, dev)
			switch {
			case faultsWithout(trackers[i.id], dev):
			case needsAddress && i.cfg.Key.Family == 6: // the kernel removes IPv6 addresses with the link
			case needsAddress:
				x.Senders = append(x.Senders, i.cfg.Name)
			default:
				x.Others = append(x.Others, i.cfg.Name)
			}
			out[dev] = x
		}
	}
	return out
}

// interfaces returns the interface of the instance's adverts, and those of its addresses.
func (i *instance) interfaces() []string {
	devs := []string{i.settings.Base}
	for _, on := range i.byIf {
		if on.dev != i.settings.Base {
			devs = append(devs, on.dev)
		}
	}
	return devs
}

// faultsWithout reports whether one of the trackers causes a FAULT when an interface is switched off.
func faultsWithout(trackers []vrrp.Contribution, dev string) bool {
	link, virtual := vrrp.TrackerID("link:"+dev), vrrp.TrackerID("vmac:"+dev)
	return slices.ContainsFunc(trackers, func(c vrrp.Contribution) bool {
		return (c.ID == link || c.ID == virtual) && c.Weight == 0 && !c.Reverse
	})
}

// groupTrackers returns, for each instance in a sync group, the trackers of all its members.
func (p *process) groupTrackers(views []vrrp.InstanceView) map[vrrp.InstanceID][]vrrp.Contribution {
	own := make(map[vrrp.InstanceID][]vrrp.Contribution, len(views))
	for n := range views {
		own[views[n].ID] = views[n].Contributions
	}
	out := map[vrrp.InstanceID][]vrrp.Contribution{}
	for _, g := range p.speaker.Groups() {
		var all []vrrp.Contribution
		for _, id := range g.Members {
			all = append(all, own[id]...)
		}
		for _, id := range g.Members {
			out[id] = all
		}
	}
	return out
}

// sendsFrom reports whether an instance enters FAULT when an interface loses its addresses. See hasSource.
func (p *process) sendsFrom(i *instance, dev string) bool {
	if !i.cfg.Source.IsValid() {
		return dev == i.settings.Base && !i.settings.VirtualSource.IsValid() && !p.derivesSource(i)
	}
	l := p.planner.Link(dev)
	return i.settings.TrackSrc && l != nil && slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Addr() == i.cfg.Source })
}
