package probe

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// A saturated service stops accepting, its accept queue fills, and the kernel drops further SYNs. If
// that failed a check, the load would follow the address and fail each node in turn.

// errOverloaded means that a local service is too busy to accept a connection.
var errOverloaded = errors.New("overloaded, but serving connections")

// The layout of the structures in linux/inet_diag.h.
const (
	diagRequestSize = 56 // struct inet_diag_req_v2
	diagMessageSize = 72 // struct inet_diag_msg

	diagState, diagLocal, diagRemote   = 1, 8, 24
	diagQueued, diagBacklog, diagInode = 56, 60, 68

	diagStates = 1<<unix.BPF_TCP_LISTEN | 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT
)

// isOverloaded reports whether a service on this host has a backlog of connections at an address
// while it holds others open on that port. A service that holds none is not busy, but hung.
func isOverloaded(to netip.AddrPort) bool {
	addr := to.Addr().Unmap()
	if !addr.IsLoopback() && !isLocal(addr, "") {
		return false
	}
	var backlogged, serving bool
	visit := func(m []byte) (more bool) {
		number := func(at int) uint32 { return binary.NativeEndian.Uint32(m[at:]) }
		local := diagAddr(m, diagLocal)
		switch {
		case m[diagState] == unix.BPF_TCP_LISTEN:
			// The queue of a busy service is not full at every instant.
			backlogged = backlogged || (local.IsUnspecified() || local == addr.WithZone("")) && number(diagQueued) > number(diagBacklog)/2
		case number(diagInode) == 0: // not accepted yet
		case m[diagState] == unix.BPF_TCP_CLOSE_WAIT && diagAddr(m, diagRemote) == local: // an earlier check
		default:
			serving = true
		}
		return !backlogged || !serving
	}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		if !backlogged || !serving {
			dumpPort(family, to.Port(), diagStates, visit)
		}
	}
	return backlogged && serving
}

func diagAddr(message []byte, at int) netip.Addr {
	if message[0] == unix.AF_INET {
		return netip.AddrFrom4([4]byte(message[at:]))
	}
	return netip.AddrFrom16([16]byte(message[at:])).Unmap()
}

// dumpPort passes the TCP sockets with a local port and one of the states to visit, until that
// returns false. After an error some are missing, so the check is judged by its connection alone.
func dumpPort(family uint8, port uint16, states uint32, visit func(message []byte) (more bool)) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	request := make([]byte, unix.NLMSG_HDRLEN+diagRequestSize)
	binary.NativeEndian.PutUint32(request, uint32(len(request)))
	binary.NativeEndian.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	body := request[unix.NLMSG_HDRLEN:]
	body[0], body[1] = family, unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(body[4:], states)
	binary.BigEndian.PutUint16(body[8:], port)
	if _, err := unix.Write(fd, request); err != nil {
		return
	}
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	for {
		n, err := unix.Read(fd, buf[:]) // the kernel fills the next part during each read
		if err != nil {
			return
		}
		messages, _ := syscall.ParseNetlinkMessage(buf[:n])
		for _, m := range messages {
			if m.Header.Type != unix.SOCK_DIAG_BY_FAMILY || len(m.Data) < diagMessageSize || !visit(m.Data) {
				return
			}
		}
	}
}
