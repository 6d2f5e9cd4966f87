package fencefacts

import (
	"log/slog"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
)

// Host describes this host's interfaces. binds are its cluster addresses, and instances those that it runs.
func Host(binds []netip.Addr, instances []fencedefault.Instance) (fencedefault.Member, error) {
	kernel, err := netif.New(slog.New(slog.DiscardHandler))
	if err != nil {
		return fencedefault.Member{}, err
	}
	defer kernel.Close()
	links, err := kernel.Links()
	return describe(links, binds, instances), err
}

func describe(links []netif.Link, binds []netip.Addr, instances []fencedefault.Instance) (m fencedefault.Member) {
	isVirtual := map[netip.Addr]bool{}
	for _, i := range instances {
		for _, a := range i.Addresses {
			isVirtual[a] = true
		}
	}
	byIndex, hasPorts := map[int]*netif.Link{}, map[int]bool{}
	for l := range xslices.Refs(links) {
		byIndex[l.Index], hasPorts[l.Master] = l, true
	}
	ports := netif.Ports(byIndex)
	bound := map[string]bool{} // the physical ports of binds
	m.Ports, m.Own = map[string]string{}, map[netip.Addr]string{}
	for l := range xslices.Refs(links) {
		if leadsNowhere := l.Loopback || l.Kind == "dummy" || (l.Kind == "bridge" && !hasPorts[l.Index]); !leadsNowhere {
			m.Ports[l.Name] = ports[l.Name]
		}
		for _, p := range l.Addrs {
			if slices.ContainsFunc(binds, func(b netip.Addr) bool { return b.WithZone("") == p.Addr() }) {
				m.OnlyPath, bound[ports[l.Name]] = l.Name, true
			}
			if !isVirtual[p.Addr()] && p.Addr().IsGlobalUnicast() {
				m.Own[p.Addr()] = l.Name
			}
		}
	}
	if len(bound) > 1 {
		m.OnlyPath = ""
	}
	return m
}

// FirstHops returns the gateway of each path to a node, or nil if one of them needs none or has no route.
func FirstHops(node []netip.AddrPort) []netip.Addr {
	hops := xslices.Map(node, func(to netip.AddrPort) netip.Addr {
		routes, err := netlink.RouteGet(to.Addr().AsSlice())
		if err != nil || len(routes) == 0 {
			return netip.Addr{}
		}
		gateway, _ := netip.AddrFromSlice(routes[0].Gw)
		return gateway.Unmap()
	})
	if slices.Contains(hops, netip.Addr{}) {
		return nil
	}
	return hops
}
