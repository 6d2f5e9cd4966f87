package probe

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A check of a local port in ip_local_port_range sooner or later gets that port as its own while the
// service is down. TCP then connects the socket to itself, and UDP receives its own datagram.

// connectAttempts is how many source ports a check tries. The kernel picks another one each time.
const connectAttempts = 3

// abortIfSelfConnected reports whether a socket that is connecting to an address has that address as
// its own. Closing it then leaves no TIME_WAIT socket that would keep the service from its port.
func abortIfSelfConnected(fd int, to netip.AddrPort) bool {
	var name [unix.SizeofSockaddrInet6]byte
	size := uint32(len(name))
	// A raw call; see rawcalls.go.
	_, _, errno := unix.RawSyscall(unix.SYS_GETSOCKNAME, uintptr(fd), uintptr(unsafe.Pointer(&name)), uintptr(unsafe.Pointer(&size)))
	if errno != 0 || binary.BigEndian.Uint16(name[2:]) != to.Port() {
		return false
	}
	own, target := netip.AddrFrom16([16]byte(name[8:])), to.Addr().Unmap().WithZone("")
	if target.Is4() {
		own = netip.AddrFrom4([4]byte(name[4:]))
	}
	if own != target && !target.IsUnspecified() {
		return false
	}
	resetOnClose(fd)
	return true
}
