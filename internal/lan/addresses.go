package lan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// AddressesByIndex returns the addresses of this host by the index of their interface. Unlike
// net.Interface.Addrs, it reads the kernel's list only once for all interfaces.
func AddressesByIndex() (map[int][]netip.Prefix, error) {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("listing addresses: %w", err)
	}
	byIndex := map[int][]netip.Prefix{}
	for _, a := range list {
		byIndex[a.LinkIndex] = append(byIndex[a.LinkIndex], Prefixes([]net.Addr{a.IPNet})...)
	}
	return byIndex, nil
}
