package traffic

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// Link names the interfaces of some floating addresses.
type Link struct {
	Interface string // the instance's
	Dev       string // the addresses' own, if it is another one
}

// Addresses from the documentation ranges, which only a default route matches. Nothing is sent to them.
var anywhere4, anywhere6 = net.ParseIP("192.0.2.1"), net.ParseIP("2001:db8::1")

// uplinks returns the indexes of the interfaces at which the provider delivers the clients. A container or
// a tunnel reaches the addresses through other interfaces, wherever the provider has them.
func uplinks(c *Clients) (map[int]bool, error) {
	all, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // the next sample lists them again
		return nil, fmt.Errorf("listing the interfaces of this host: %w", err)
	}
	// An instance may send its adverts on a private network, while the clients come from the public one.
	var defaults []int
	for _, to := range c.defaultDestinations() {
		if routes, err := netlink.RouteGet(to); err == nil && len(routes) > 0 { // there may be no default route
			defaults = append(defaults, routes[0].LinkIndex)
		}
	}
	return chooseUplinks(c.Links, defaults, all), nil
}

// defaultDestinations returns one remote address for each family of the clients.
func (c *Clients) defaultDestinations() (out []net.IP) {
	if slices.ContainsFunc(c.Addresses, netip.Addr.Is4) {
		out = append(out, anywhere4)
	}
	if slices.ContainsFunc(c.Addresses, netip.Addr.Is6) {
		out = append(out, anywhere6)
	}
	return out
}

// chooseUplinks returns the interface of each Link. Unless that is a Dev that can receive packets, the
// interfaces of the default routes count too.
func chooseUplinks(links []Link, defaults []int, all []netlink.Link) map[int]bool {
	chosen := map[int]bool{}
	for _, l := range links {
		at := slices.IndexFunc(all, func(x netlink.Link) bool { return x.Attrs().Name == l.Dev && canReceive(x) })
		for n, x := range all {
			isFallback := at < 0 && (x.Attrs().Name == l.Interface || slices.Contains(defaults, x.Attrs().Index))
			if n == at || isFallback {
				addUplink(chosen, x, all)
			}
		}
	}
	return chosen
}

// addUplink adds an interface. A bridge also receives the packets of local guests, so its other ports
// stand for it.
func addUplink(chosen map[int]bool, link netlink.Link, all []netlink.Link) {
	if link.Type() != "bridge" {
		chosen[link.Attrs().Index] = true
		return
	}
	for _, port := range all {
		isGuest := port.Type() == "veth" || port.Type() == "tuntap"
		if port.Attrs().MasterIndex == link.Attrs().Index && !isGuest {
			chosen[port.Attrs().Index] = true
		}
	}
}

func canReceive(link netlink.Link) bool {
	return link.Type() != "dummy" && link.Attrs().Flags&net.FlagLoopback == 0
}
