package lan

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// OwnAddress is an address at which other hosts can reach this one.
type OwnAddress struct {
	Addr netip.Addr `json:"addr"`
	Dev  string     `json:"dev"`
	// Bits is the length of its prefix. It is 0 in a cache that was stored before capability 16.
	Bits int `json:"bits,omitempty"`
	// MayBeLeftover means that it looks like a virtual address that keepalived has added.
	MayBeLeftover bool `json:"may_be_leftover,omitempty"`
}

// OwnAddresses lists the addresses of this host, except the virtual ones. It omits lo and dummy
// interfaces, on which a real server has a virtual address.
func OwnAddresses(isVirtual map[netip.Addr]bool) (own []OwnAddress, err error) {
	links, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("listing addresses: %w", err)
	}
	byIndex := map[int][]netlink.Addr{}
	for _, a := range list {
		if addr, _ := netip.AddrFromSlice(a.IP); !isVirtual[addr.Unmap()] {
			byIndex[a.LinkIndex] = append(byIndex[a.LinkIndex], a)
		}
	}
	for _, l := range links {
		own = append(own, ownAddressesOf(l.Attrs(), byIndex[l.Attrs().Index])...)
	}
	return own, nil
}

func ownAddressesOf(l *netlink.LinkAttrs, list []netlink.Addr) (own []OwnAddress) {
	isDummy := l.RawFlags&(unix.IFF_NOARP|unix.IFF_POINTOPOINT) == unix.IFF_NOARP
	if isDummy || l.RawFlags&unix.IFF_LOOPBACK != 0 {
		return nil
	}
	isVMAC := bytes.HasPrefix(l.HardwareAddr, []byte{0, 0, 0x5e, 0})
	for _, a := range list {
		if addr, ok := netip.AddrFromSlice(a.IP); ok {
			bits, _ := a.Mask.Size()
			own = append(own, OwnAddress{Addr: addr.Unmap(), Dev: l.Name, Bits: bits, MayBeLeftover: isVMAC || mayBeLeftover(&a, list)})
		}
	}
	return own
}

// mayBeLeftover reports whether keepalived may have added one of an interface's addresses. It adds them
// beside the host's own, without a lifetime, and in IPv6 without duplicate address detection.
func mayBeLeftover(a *netlink.Addr, all []netlink.Addr) bool {
	ones, bits := a.Mask.Size()
	hasSibling := slices.ContainsFunc(all, func(b netlink.Addr) bool {
		isAlike := len(b.Mask) == len(a.Mask) && b.IP.IsLinkLocalUnicast() == a.IP.IsLinkLocalUnicast()
		isAutoconfigured := b.IP.To4() == nil && b.Flags&unix.IFA_F_PERMANENT == 0 // hosts with a static address have those too
		return isAlike && !isAutoconfigured && !b.IP.Equal(a.IP)
	})
	switch {
	case a.Flags&unix.IFA_F_PERMANENT == 0:
		return false
	case a.IP.To4() == nil:
		return a.Flags&unix.IFA_F_NODAD != 0 && (hasSibling || ones == bits)
	}
	return a.Flags&unix.IFA_F_SECONDARY != 0 || (hasSibling && ones == bits)
}
