package lan

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Route is the entry of the main routing table by which this host reaches an address.
type Route struct {
	To netip.Addr `json:"to"`
	// Bits is the length of the entry's prefix; 0 for a default route.
	Bits int `json:"bits,omitempty"`
	// OnLink names the interface, and that below a virtual one, if the route has no gateway.
	OnLink []string `json:"on_link,omitempty"`
}

// Routing is the part of a host's routing that the prefix of a new address may change.
type Routing struct {
	Routes []Route `json:"routes,omitempty"`
	// InVRF names the interfaces whose prefixes do not enter the main table.
	InVRF []string `json:"in_vrf,omitempty"`
}

// RoutingTo looks up the routes to some addresses, from the first of sources that has their family. It omits
// the addresses that have no route, or one in another table.
func RoutingTo(targets, sources []netip.Addr) (out Routing) {
	links, _ := netlink.LinkList() // an incomplete list only lacks names
	byIndex := map[int]netlink.Link{}
	for _, l := range links {
		byIndex[l.Attrs().Index] = l
	}
	for _, l := range links {
		if _, isVRF := byIndex[l.Attrs().MasterIndex].(*netlink.Vrf); isVRF {
			out.InVRF = append(out.InVRF, l.Attrs().Name)
		}
	}
	for _, to := range targets {
		entry, found := lookUp(to, sources)
		if !found {
			continue
		}
		route := Route{To: to}
		if entry.Dst != nil {
			route.Bits, _ = entry.Dst.Mask.Size()
		}
		if l := byIndex[entry.LinkIndex]; l != nil && entry.Gw == nil && entry.Via == nil {
			route.OnLink = withParent(l, byIndex)
		}
		out.Routes = append(out.Routes, route)
	}
	return out
}

func lookUp(to netip.Addr, sources []netip.Addr) (entry netlink.Route, found bool) {
	options := netlink.RouteGetOptions{FIBMatch: true}
	for _, source := range sources {
		if options.SrcAddr == nil && source.Is4() == to.Is4() {
			options.SrcAddr = source.AsSlice()
		}
	}
	entries, err := netlink.RouteGetWithOptions(to.AsSlice(), &options)
	if err != nil || len(entries) == 0 {
		return entry, false
	}
	return entries[0], entries[0].Table == unix.RT_TABLE_MAIN && entries[0].Type == unix.RTN_UNICAST
}

// withParent returns the name of a link, and that of the parent of a macvlan or ipvlan, which is on the same LAN.
func withParent(l netlink.Link, byIndex map[int]netlink.Link) []string {
	names := []string{l.Attrs().Name}
	isVirtual := (l.Type() == "macvlan" || l.Type() == "ipvlan") && l.Attrs().NetNsID < 0
	if parent := byIndex[l.Attrs().ParentIndex]; isVirtual && parent != nil {
		names = append(names, parent.Attrs().Name)
	}
	return names
}
