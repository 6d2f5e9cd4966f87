package probe

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// An ordinary system call wakes the Go runtime's monitor thread, which then polls until the process
// is idle again. Calls on a non-blocking socket never wait, so frequent checks make them raw.

// rawConnect is connect for a non-blocking socket.
func rawConnect(fd int, to netip.AddrPort) unix.Errno {
	addr := appendSockaddr(make([]byte, 0, unix.SizeofSockaddrInet6), to)
	_, _, errno := unix.RawSyscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&addr[0])), uintptr(len(addr)))
	return errno
}

// appendSockaddr appends a struct sockaddr_in or sockaddr_in6.
func appendSockaddr(b []byte, to netip.AddrPort) []byte {
	addr := to.Addr().Unmap()
	b = binary.NativeEndian.AppendUint16(b, uint16(family(addr)))
	b = binary.BigEndian.AppendUint16(b, to.Port())
	if addr.Is4() {
		b = append(b, addr.AsSlice()...)
		return binary.NativeEndian.AppendUint64(b, 0) // sin_zero
	}
	b = append(b, 0, 0, 0, 0) // sin6_flowinfo
	b = append(b, addr.AsSlice()...)
	return binary.NativeEndian.AppendUint32(b, zoneID(addr.Zone()))
}

// rawClose closes a socket that does not linger.
func rawClose(fd int) { _, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) }

// pollNow sets the Revents of the descriptors without waiting. They stay 0 after an error.
func pollNow(fds []unix.PollFd) {
	var timeout unix.Timespec
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(unsafe.SliceData(fds))), uintptr(len(fds)), uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
}

// delayACK saves a packet of a connection without data, since the FIN acknowledges too. This is only
// an optimization, so errors are ignored.
func delayACK(fd int) {
	var off int32
	_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, uintptr(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, uintptr(unsafe.Pointer(&off)), unsafe.Sizeof(off), 0)
}

// resetOnClose makes close send a reset instead of a FIN. It cannot fail for a socket.
func resetOnClose(fd int) {
	linger := unix.Linger{Onoff: 1}
	_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_LINGER, uintptr(unsafe.Pointer(&linger)), unsafe.Sizeof(linger), 0)
}
