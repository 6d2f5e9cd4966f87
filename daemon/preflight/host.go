package preflight

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
)

// Settings checks the interface's sysctls (see Documentation/networking/ip-sysctl.rst). drops names
// a setting that drops the peers' packets, and silences lists those that make a floating address
// unreachable. Both may be empty.
func (p *Port) Settings() (drops string, silences []string) {
	if !p.Source.Is4() {
		return "", nil
	}
	if effectiveSysctl("arp_ignore", p.Interface) == 8 {
		silences = append(silences, fmt.Sprintf("arp_ignore is 8 for %s, so it ignores ARP and a floating address there is unreachable. Run "+
			"`sysctl -w net.ipv4.conf.%[1]s.arp_ignore=0 net.ipv4.conf.all.arp_ignore=0`", p.Interface))
	}
	for _, peer := range p.Peers {
		other := p.otherRouteTo(peer)
		if other == "" {
			continue
		}
		if effectiveSysctl("arp_filter", p.Interface) == 1 {
			silences = append(silences, fmt.Sprintf("arp_filter is on and the route to %s uses %s, so %s ignores its ARP requests. Run `sysctl -w "+
				"net.ipv4.conf.%[3]s.arp_filter=0 net.ipv4.conf.all.arp_filter=0`", peer, other, p.Interface))
		}
		if effectiveSysctl("rp_filter", p.Interface) == 1 {
			drops = fmt.Sprintf("rp_filter, because the route back to %s uses %s. Run `sysctl -w net.ipv4.conf.%s.rp_filter=2`", peer, other, p.Interface)
		}
		break
	}
	return drops, silences
}

// effectiveSysctl returns the larger of a setting's values for "all" and for one interface, which
// is how the kernel combines these three settings (include/linux/inetdevice.h).
func effectiveSysctl(name, dev string) int {
	value := func(of string) int {
		b, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + of + "/" + name)
		if err != nil {
			return 0
		}
		n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
		return n
	}
	return max(value("all"), value(dev))
}

// otherRouteTo returns the interface of the route to a peer if it is not the port's own, and
// otherwise "". Interfaces in a VRF are not checked.
func (p *Port) otherRouteTo(peer netip.Addr) string {
	own, err := netlink.LinkByName(p.Interface)
	if err != nil || own.Attrs().MasterIndex != 0 {
		return ""
	}
	routes, err := netlink.RouteGet(net.IP(peer.AsSlice()))
	if err != nil || len(routes) == 0 || routes[0].LinkIndex == own.Attrs().Index {
		return ""
	}
	other, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil || other.Attrs().ParentIndex == own.Attrs().Index {
		return ""
	}
	return other.Attrs().Name
}
