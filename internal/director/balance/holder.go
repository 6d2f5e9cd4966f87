package balance

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lvs"
)

// Every director has the whole table, but only the holder of a service gets its clients' packets.
// The connections that the other kernels count are synchronised copies, or left over from an
// earlier time as the holder.

// instancesByAddress returns the vrrp_instance of each floating address.
func (p *Plan) instancesByAddress() map[netip.Addr]string {
	if p.instances == nil {
		p.instances = map[netip.Addr]string{}
		for _, i := range p.setup.Model.Instances {
			for _, a := range slices.Concat(i.VIPs, i.VIPsExcluded) {
				p.instances[a.Prefix.Addr()] = i.Name
			}
		}
	}
	return p.instances
}

// instancesOf returns the running instances whose holder gets the packets of a service. It returns
// none for an address that no instance has.
func (b *Balancer) instancesOf(service lvs.Key) (names []string) {
	add := func(name string) {
		if _, isRunning := b.master[name]; isRunning && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	byAddress := b.plan.instancesByAddress()
	if service.FWMark == 0 {
		add(byAddress[service.Addr])
		return names
	}
	for _, m := range b.plan.made.Marks {
		if m.Mark != service.FWMark {
			continue
		}
		for a, name := range byAddress {
			if a.Compare(m.First) >= 0 && a.Compare(m.Last) <= 0 {
				add(name)
			}
		}
	}
	// The addresses of another program's mark are unknown, so any instance may bring its packets.
	if sync := b.plan.made.Config.Sync; len(names) == 0 && sync != nil {
		add(sync.Instance)
	}
	if len(names) == 0 {
		return b.runningInstances()
	}
	return names
}

// runningInstances returns the instances of the configuration whose state is known.
func (b *Balancer) runningInstances() (names []string) {
	for _, i := range b.plan.setup.Model.Instances {
		if _, isRunning := b.master[i.Name]; isRunning {
			names = append(names, i.Name)
		}
	}
	return names
}

// holding says whether this node is the holder of a service.
type holding uint8

const (
	notHeld holding = iota
	held
	heldIfLocal // no instance has its address, so it is held wherever the address is configured
)

// holdingOf returns how this node holds a service with the given instances.
func (b *Balancer) holdingOf(service lvs.Key, instances []string) holding {
	isMaster := func(name string) bool { return b.master[name] }
	if len(instances) > 0 || service.FWMark != 0 {
		if len(instances) == 0 || slices.ContainsFunc(instances, isMaster) {
			return held
		}
		return notHeld
	}
	// The address may be on all directors, behind a route to a floating address.
	if b.hasCopies() {
		if all := b.runningInstances(); len(all) > 0 && !slices.ContainsFunc(all, isMaster) {
			return notHeld
		}
	}
	return heldIfLocal
}

// hasCopies reports whether the kernel may count connections of other directors.
func (b *Balancer) hasCopies() bool {
	return b.plan.made.Config.Sync != nil || b.plan.setup.KeepsConnections
}

// localRoute is an address or a prefix that this host accepts as its own.
type localRoute struct {
	prefix netip.Prefix
	link   int // the index of its interface
}

// localRoutes lists this host's own addresses.
type localRoutes []localRoute

func readLocalRoutes() (out localRoutes, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	// With strict checking, the kernel applies the filter. Before Linux 4.20 it sends all routes.
	_ = h.SetStrictCheck(true)
	filter := &netlink.Route{Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL}
	routes, err := h.RouteListFiltered(netlink.FAMILY_ALL, filter, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_TYPE)
	for i := range routes {
		if to := routes[i].Dst; to != nil {
			address, _ := netip.AddrFromSlice(to.IP)
			bits, _ := to.Mask.Size()
			out = append(out, localRoute{netip.PrefixFrom(address.Unmap(), bits), routes[i].LinkIndex})
		}
	}
	return out, err
}

// has reports whether an address is this host's.
func (l localRoutes) has(a netip.Addr) bool {
	return slices.ContainsFunc(l, func(r localRoute) bool { return r.prefix.Contains(a) })
}

// hasHidden reports whether the address is on an interface that does not answer ARP, such as lo,
// as on a real server under DR or TUN. A holder has it a second time.
func (l localRoutes) hasHidden(a netip.Addr, isHolder bool) bool {
	routes := slices.DeleteFunc(slices.Clone(l), func(r localRoute) bool { return !r.prefix.Contains(a) })
	if isHolder && len(routes) < 2 {
		return false
	}
	return slices.ContainsFunc(routes, func(r localRoute) bool {
		link, err := netlink.LinkByIndex(r.link)
		return err == nil && (link.Attrs().Flags&net.FlagLoopback != 0 || link.Attrs().RawFlags&unix.IFF_NOARP != 0)
	})
}
