package netif

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
	"github.com/keepmesh/keepmesh/internal/util/sockfilter"
)

const (
	// monitorBuffer is the receive buffer of a Monitor in bytes. It holds about ten thousand
	// events.
	monitorBuffer = 8 << 20
	// drainLimit bounds the datagrams handled by one Drain, so that a storm on
	// one socket does not starve the owner's timers.
	drainLimit = 256
)

// Monitor receives the kernel's notifications about links, addresses, routes and rules in the
// namespace where it was created.
type Monitor struct {
	log *slog.Logger
	fd  int
	buf []byte
}

// NewMonitor subscribes to the notifications. All later changes are reported, so a caller that
// lists the links afterwards misses none, but may see some twice.
func NewMonitor(log *slog.Logger) (*Monitor, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("opening a netlink socket: %w", err)
	}
	m := &Monitor{log: log, fd: fd, buf: make([]byte, 64<<10)}
	if err := m.subscribe(); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("subscribing to interface events: %w", err)
	}
	return m, nil
}

// Enlarge grows the receive buffer to at least this size in bytes.
func (m *Monitor) Enlarge(size int) { enlarge(m.fd, max(size, monitorBuffer)) }

// enlarge sets a socket's receive buffer. With CAP_NET_ADMIN in the initial user namespace it may
// exceed the system's limit, and otherwise it is capped.
func enlarge(fd, size int) {
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
	}
}

func (m *Monitor) subscribe() error {
	enlarge(m.fd, monitorBuffer)
	// Attach the filter before the first notification can arrive.
	if err := AttachFilter(m.fd, routeFilter(nil)); err != nil {
		return err
	}
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR |
		unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE |
		unix.RTMGRP_IPV4_RULE | 1<<(unix.RTNLGRP_IPV6_RULE-1) | 1<<(unix.RTNLGRP_IPV4_NETCONF-1)
	return unix.Bind(m.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups})
}

// Routes sets the routes whose replacement is reported.
func (m *Monitor) Routes(routes []Route) error {
	if err := AttachFilter(m.fd, routeFilter(routes)); err != nil {
		return fmt.Errorf("watching %d routes: %w", len(routes), err)
	}
	return nil
}

// routesWatched is the most destinations that the filter compares, since filter memory is limited.
// With more routes, every replacement passes.
const routesWatched = 200

// routeFilter drops irrelevant route notifications in the kernel, because a host with a full
// routing table gets thousands a second. It passes the removal of a route of protocol keepalived,
// and the replacement of a route to one of the listed destinations, which the kernel reports as
// RTM_NEWROUTE with only NLM_F_REPLACE. Note that BPF loads are big-endian, while netlink uses host
// order.
func routeFilter(routes []Route) []bpf.Instruction {
	const (
		header   = unix.NLMSG_HDRLEN
		dstLen   = header + 1 // struct rtmsg
		protocol = header + 5
		// The kernel writes the table first, then the destination, if there is one.
		second = header + unix.SizeofRtMsg + 8
	)
	pass, drop := bpf.RetConstant{Val: 0xffffffff}, bpf.RetConstant{Val: 0}
	f := []bpf.Instruction{
		bpf.LoadAbsolute{Off: 4, Size: 2}, // nlmsg_type
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: swapped(unix.RTM_NEWROUTE), SkipTrue: 5},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: swapped(unix.RTM_DELROUTE), SkipTrue: 2},
		bpf.LoadAbsolute{Off: protocol, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ProtocolKeepalived, SkipTrue: 1},
		pass,
		drop,
		bpf.LoadAbsolute{Off: 6, Size: 2}, // nlmsg_flags
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: swapped(unix.NLM_F_REPLACE), SkipTrue: 1},
		drop,
		bpf.LoadAbsolute{Off: protocol, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ProtocolKeepalived, SkipTrue: 1},
		drop,
	}
	if len(routes) > routesWatched {
		return append(f, pass)
	}
	seen := map[netip.Prefix]bool{}
	for _, r := range routes {
		to := r.destination()
		if seen[to] {
			continue
		}
		seen[to] = true
		f = append(f, bpf.LoadAbsolute{Off: dstLen, Size: 1})
		if to.Bits() == 0 {
			f = append(f, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 0, SkipTrue: 1}, pass)
			continue
		}
		f = append(f,
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(to.Bits()), SkipTrue: 3},
			bpf.LoadAbsolute{Off: second + unix.SizeofRtAttr, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(to.Addr().AsSlice()), SkipTrue: 1},
			pass)
	}
	return append(f, drop)
}

// swapped returns a 16-bit number in host order as a big-endian load sees it.
func swapped(v uint16) uint32 {
	return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, v)))
}

// AttachFilter sets a classic BPF program on a socket.
func AttachFilter(fd int, program []bpf.Instruction) error {
	return sockfilter.Attach(fd, program)
}

// FD returns the descriptor to poll for reading. It is the same until Close.
func (m *Monitor) FD() int { return m.fd }

// Close ends the subscription.
func (m *Monitor) Close() error { return unix.Close(m.fd) }

// Drain passes a bounded number of pending events to f, in the kernel's order. It does not allocate
// if there are none. If events were lost, it drops the pending ones too and reports one Overrun, so
// every later event is newer than the loss.
func (m *Monitor) Drain(f func(Event)) error {
	for range drainLimit {
		n, from, errno := m.receive()
		switch {
		case errno == unix.EAGAIN:
			return nil
		case errno == unix.EINTR:
			continue
		case errno == unix.ENOBUFS || n > len(m.buf):
			m.discard()
			f(Overrun{})
			continue
		case errno != 0:
			return fmt.Errorf("reading interface events: %w", errno)
		case from != 0:
			continue // only the kernel is a trusted sender
		}
		for x := range nlattr.Messages(m.buf[:n]) {
			m.decode(x.Type, x.Body, f)
		}
	}
	return nil
}

// discard drops the pending notifications after a loss. They are older than the state that the
// caller reloads, and their corrections were lost, so a link could stay down for ever. The kernel
// resumes queueing once the queue is empty.
func (m *Monitor) discard() {
	for range monitorBuffer / unix.NLMSG_HDRLEN {
		if _, _, errno := m.receive(); errno == unix.EAGAIN {
			return
		}
	}
}

// receive reads one datagram and returns its full length and the sender's port. It makes the system
// call directly, because x/sys allocates the address.
func (m *Monitor) receive() (int, uint32, unix.Errno) {
	var from unix.RawSockaddrNetlink
	size := uint32(unsafe.Sizeof(from))
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(m.fd), uintptr(unsafe.Pointer(&m.buf[0])), uintptr(len(m.buf)),
		unix.MSG_TRUNC, uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)))
	return int(n), from.Pid, errno
}
