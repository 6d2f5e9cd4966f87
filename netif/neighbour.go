package netif

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Neighbours returns the addresses on dev that are worth probing to test the LAN. IPv4 comes before
// IPv6, and in each family the gateway is first, then recently reachable neighbours, then stale
// ones. Failed and incomplete entries are omitted.
func (k *Kernel) Neighbours(dev string) ([]netip.Addr, error) {
	index, err := k.names.index(dev)
	if err != nil {
		return nil, fmt.Errorf("listing neighbours: %w", err)
	}
	var out []netip.Addr
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		entries, err := complete(func() ([]netlink.Neigh, error) { return k.dump.NeighList(index, family) })
		if err != nil {
			return nil, fmt.Errorf("listing neighbours on %s: %w", dev, err)
		}
		if gw, ok := k.gateway(index, family); ok {
			out = append(out, gw)
		}
		out = appendNeighbours(out, entries)
	}
	return out, nil
}

// Gateways returns the default gateways on dev, at most one for each family.
func (k *Kernel) Gateways(dev string) ([]netip.Addr, error) {
	index, err := k.names.index(dev)
	if err != nil {
		return nil, fmt.Errorf("looking up the gateway: %w", err)
	}
	var out []netip.Addr
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		if gw, ok := k.gateway(index, family); ok {
			out = append(out, gw)
		}
	}
	return out, nil
}

func appendNeighbours(out []netip.Addr, entries []netlink.Neigh) []netip.Addr {
	for _, states := range []int{unix.NUD_REACHABLE, unix.NUD_DELAY | unix.NUD_PROBE, unix.NUD_STALE, unix.NUD_PERMANENT} {
		for _, e := range entries {
			ip, ok := netip.AddrFromSlice(e.IP)
			if ip = ip.Unmap(); ok && e.State&states != 0 && !slices.Contains(out, ip) && !ip.IsMulticast() {
				out = append(out, ip)
			}
		}
	}
	return out
}

// farAway has an address of each family that no network uses, so that a default route leads to it.
// Nothing is sent there.
var farAway = map[int]net.IP{netlink.FAMILY_V4: net.IPv4(192, 88, 99, 255), netlink.FAMILY_V6: net.ParseIP("2001:10::1")}

// gateway returns the default gateway on an interface. It looks up one route, because the table of
// a router may hold a million.
func (k *Kernel) gateway(index, family int) (netip.Addr, bool) {
	routes, err := k.dump.RouteGetWithOptions(farAway[family], &netlink.RouteGetOptions{OifIndex: index})
	if err != nil || len(routes) == 0 || routes[0].LinkIndex != index {
		return netip.Addr{}, false
	}
	gw, ok := netip.AddrFromSlice(routes[0].Gw)
	return gw.Unmap(), ok
}
