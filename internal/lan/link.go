package lan

import (
	"net"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// OnLink reports whether an address is in one of the subnets of an interface.
func OnLink(snap *ipc.Snapshot, dev string, a netip.Addr) bool {
	return slices.ContainsFunc(snap.Links, func(l ipc.LinkStatus) bool {
		return l.Name == dev && slices.ContainsFunc(l.Prefixes(), func(p netip.Prefix) bool {
			return p.Masked().Contains(a.WithZone(""))
		})
	})
}

// VirtualMAC returns the MAC address of a virtual router (RFC 9568, section 7.3).
func VirtualMAC(i *ipc.InstanceStatus) net.HardwareAddr {
	if i.Family == 6 {
		return net.HardwareAddr{0, 0, 0x5e, 0, 2, byte(i.VRID)}
	}
	return net.HardwareAddr{0, 0, 0x5e, 0, 1, byte(i.VRID)}
}

// Prefixes converts interface addresses as package net returns them.
func Prefixes(list []net.Addr) (out []netip.Prefix) {
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, p)
		}
	}
	return out
}
