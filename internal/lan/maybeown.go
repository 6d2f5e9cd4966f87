package lan

import (
	"net"
	"net/netip"
	"slices"
)

// MayBeOwn reports whether this host has an address, or cannot list its addresses. A successful bind is no
// proof, because ip_nonlocal_bind accepts any address.
func MayBeOwn(address netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	isAddress := func(a net.Addr) bool {
		prefix, isIP := a.(*net.IPNet)
		return isIP && prefix.IP.Equal(address.AsSlice())
	}
	return err != nil || address.IsUnspecified() || address.IsLoopback() || slices.ContainsFunc(own, isAddress)
}
