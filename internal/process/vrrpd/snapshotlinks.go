package vrrpd

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
)

// maxFullListing is the number of interfaces plus addresses up to which a snapshot lists them all.
// Encoding those of a large host would hold up the loop for milliseconds.
const maxFullListing = 512

// linkStatuses returns the interfaces for a snapshot.
func (p *process) linkStatuses() (out []ipc.LinkStatus) {
	size := len(p.links)
	for _, l := range p.links {
		size += len(l.Addrs)
	}
	var used *linkUse
	if size > maxFullListing {
		used = p.linkUse()
	}
	for _, l := range p.links {
		addrs, isRelevant := used.filter(l)
		if !isRelevant {
			continue
		}
		status := ipc.LinkStatus{Name: l.Name, Up: l.Up, NoARP: !l.Resolves()}
		if port := p.speaker.LAN.Port(l.Name); port != l.Name {
			status.Port = port
		}
		if base := p.virtuals.base(l.Name); base != l.Name {
			status.Base = base
		}
		status.GapMS, status.Announcing = p.limiterStatus(l.Name)
		for _, a := range addrs {
			status.Addrs = append(status.Addrs, a.String())
		}
		out = append(out, status)
	}
	return out
}

// linkUse has the interfaces and the addresses that the instances and the mesh use.
type linkUse struct {
	names map[string]bool
	addrs []netip.Addr // sorted
}

func (p *process) linkUse() *linkUse {
	u := &linkUse{names: map[string]bool{}}
	views := p.speaker.Views()
	for n := range views {
		i := p.lookup(views[n].ID)
		if i == nil {
			continue
		}
		u.names[i.cfg.Key.Interface] = true
		u.names[i.settings.Base] = true
		u.addrs = append(u.addrs, views[n].Source.WithZone(""))
		for _, a := range i.settings.Addresses() {
			u.names[a.Dev] = true
			u.names[p.virtuals.base(a.Dev)] = true
			u.addrs = append(u.addrs, a.Prefix.Addr())
		}
		for _, peer := range i.settings.Peers {
			u.addrs = append(u.addrs, peer.Addr)
		}
	}
	for _, path := range p.speaker.Paths() {
		u.addrs = append(u.addrs, path.Local)
	}
	slices.SortFunc(u.addrs, netip.Addr.Compare)
	return u
}

// filter returns the addresses of an interface that are in use, and one other address of each
// relevant subnet, from which probes can be sent. A nil linkUse filters nothing.
func (u *linkUse) filter(l *netif.Link) (addrs []netip.Prefix, isRelevant bool) {
	if u == nil {
		return l.Addrs, true
	}
	isUsed := u.names[l.Name]
	listed := map[netip.Prefix]bool{} // the subnets that have their other address
	for _, a := range l.Addrs {
		subnet := a.Masked()
		isOwnSubnet := isUsed && (!a.IsSingleIP() || len(listed) == 0)
		switch {
		case u.hasAddressIn(netip.PrefixFrom(a.Addr(), a.Addr().BitLen())):
			addrs = append(addrs, a)
		case listed[subnet]:
		case isOwnSubnet, !a.Addr().IsLinkLocalUnicast() && u.hasAddressIn(subnet):
			listed[subnet] = true
			addrs = append(addrs, a)
		}
	}
	return addrs, isUsed || len(addrs) > 0
}

func (u *linkUse) hasAddressIn(subnet netip.Prefix) bool {
	at, _ := slices.BinarySearchFunc(u.addrs, subnet.Addr(), netip.Addr.Compare)
	return at < len(u.addrs) && subnet.Contains(u.addrs[at])
}
