package lan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
)

// hostAddress is an address that this host can keep for the life of a mesh session.
type hostAddress struct {
	addr netip.Addr
	dev  string
}

// BindAddresses returns the address for each argument of bind. An interface or a subnet stands for its
// first address that is not floating. For an interface, IPv4 comes first.
func BindAddresses(cfg *config.Mesh, floating []netip.Addr) ([]netip.Addr, error) {
	if len(cfg.BindTo) == 0 {
		return cfg.Bind, nil
	}
	own, err := lastingAddresses()
	if err != nil {
		return nil, err
	}
	return chooseBinds(cfg, own, floating)
}

func chooseBinds(cfg *config.Mesh, own []hostAddress, floating []netip.Addr) (chosen []netip.Addr, err error) {
	for _, target := range cfg.BindTo {
		if target.Addr.IsValid() {
			chosen = append(chosen, target.Addr)
			continue
		}
		at := slices.IndexFunc(own, func(a hostAddress) bool {
			isTaken := slices.Contains(floating, a.addr) || slices.Contains(cfg.Bind, a.addr) || slices.Contains(chosen, a.addr)
			return !isTaken && (a.dev == target.Interface || target.Subnet.Contains(a.addr))
		})
		if at < 0 {
			return nil, fmt.Errorf("no address of this host matches `bind %s` in mesh.conf; compare it with `ip address`", target)
		}
		chosen = append(chosen, own[at].addr)
	}
	return chosen, nil
}

// lastingAddresses lists IPv4 before IPv6, and each interface's primary address first.
func lastingAddresses() (own []hostAddress, err error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	names := make(map[int]string, len(interfaces))
	for _, i := range interfaces {
		names[i.Index] = i.Name
	}
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL) // the kernel dumps the families in numerical order
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("listing addresses: %w", err)
	}
	for _, a := range list {
		addr, ok := netip.AddrFromSlice(a.IP)
		addr = addr.Unmap()
		// For IPv4, the bit of IFA_F_TEMPORARY means secondary.
		isPassing := addr.Is6() && a.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_DEPRECATED|unix.IFA_F_TENTATIVE) != 0
		if ok && !isPassing && !addr.IsLinkLocalUnicast() && names[a.LinkIndex] != "" {
			own = append(own, hostAddress{addr: addr, dev: names[a.LinkIndex]})
		}
	}
	return own, nil
}
