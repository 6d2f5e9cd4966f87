package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// The layout of the structures in linux/inet_diag.h.
const (
	diagIDSize  = 48 // struct inet_diag_sockid
	diagMsgID   = 4  // its offset in struct inet_diag_msg
	diagMsgSize = 72
	// diagTimeWait in idiag_timer marks what is left of a socket that its program has closed. The
	// kernel reports some of those as FIN_WAIT2, and older kernels refuse to destroy them.
	diagTimeWait = 3
)

// connectedStates selects the TCP states in which one side may be waiting for the other. It omits
// SYN_RECV, whose remote addresses may be forged.
const connectedStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_FIN_WAIT1 |
	1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING

// Socket is a connected TCP socket of this host.
type Socket struct {
	family uint8
	id     [diagIDSize]byte // with the cookie, so that it never names a later socket
}

// Local returns the local address and port. An IPv4 address on an IPv6 socket is returned as IPv4.
func (s *Socket) Local() netip.AddrPort { return s.end(s.id[4:], s.id[0:]) }

// Remote is like Local for the other end.
func (s *Socket) Remote() netip.AddrPort { return s.end(s.id[20:], s.id[2:]) }

// Interface returns the index of the interface or VRF that the socket is bound to, or 0.
func (s *Socket) Interface() int { return int(binary.NativeEndian.Uint32(s.id[36:])) }

func (s *Socket) end(addr, port []byte) netip.AddrPort {
	ip := netip.AddrFrom16([16]byte(addr)).Unmap()
	if s.family == unix.AF_INET {
		ip = netip.AddrFrom4([4]byte(addr))
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port))
}

// appendRequest appends a netlink message with a struct inet_diag_req_v2.
func (s *Socket) appendRequest(b []byte, typ, flags uint16, seq uint32) []byte {
	start := len(b)
	b = nlattr.AppendHeader(b, typ, unix.NLM_F_REQUEST|flags, seq)
	b = append(b, s.family, unix.IPPROTO_TCP, 0, 0)
	b = binary.NativeEndian.AppendUint32(b, connectedStates)
	b = append(b, s.id[:]...)
	binary.NativeEndian.PutUint32(b[start:], uint32(len(b)-start))
	return b
}

// Sockets lists and closes the TCP sockets of a network namespace with sock_diag. It is not safe for
// concurrent use.
type Sockets struct {
	conn *conn
	buf  []byte
}

// OpenSockets opens sock_diag in the namespace of the calling thread.
func OpenSockets() (*Sockets, error) {
	c, err := dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("opening sock_diag: %w", err)
	}
	c.background = true
	return &Sockets{conn: c, buf: make([]byte, dumpBuffer)}, nil
}

// Close releases the netlink socket.
func (s *Sockets) Close() error { return s.conn.close() }

// List calls visit for every connected socket. The argument is valid only during the call. After
// an error a dump may be unfinished, so s must be closed.
func (s *Sockets) List(visit func(*Socket)) error {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		if err := s.dump(family, visit); err != nil {
			return fmt.Errorf("listing TCP sockets: %w", err)
		}
	}
	return nil
}

func (s *Sockets) dump(family uint8, visit func(*Socket)) error {
	c, socket := s.conn, &Socket{family: family}
	c.seq++
	c.wbuf = socket.appendRequest(c.wbuf[:0], unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, c.seq)
	if errno := c.send(); errno != 0 {
		return errno
	}
	for {
		n, err := unix.Read(c.fd, s.buf)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		for m := range nlattr.Messages(s.buf[:n]) {
			switch {
			case m.Seq != c.seq:
			case m.Type == unix.NLMSG_DONE, m.Type == unix.NLMSG_ERROR:
				return refusal(m) // both begin with an error number
			case len(m.Body) >= diagMsgSize && m.Body[2] != diagTimeWait:
				copy(socket.id[:], m.Body[diagMsgID:])
				visit(socket)
			}
		}
	}
}

// Destroy closes sockets, so that their programs get ECONNABORTED, and returns how many it closed.
// A socket that has gone meanwhile is no error. It needs CAP_NET_ADMIN; a kernel without
// CONFIG_INET_DIAG_DESTROY returns EOPNOTSUPP.
func (s *Sockets) Destroy(sockets []Socket) (closed int, err error) {
	for _, result := range s.conn.each(len(sockets), func(b []byte, i int, seq uint32) []byte {
		return sockets[i].appendRequest(b, unix.SOCK_DESTROY, 0, seq)
	}) {
		switch {
		case result == nil:
			closed++
		case !errors.Is(result, unix.ENOENT) && !errors.Is(result, unix.ESTALE):
			err = fmt.Errorf("closing TCP sockets: %w", result)
		}
	}
	return closed, err
}

// CanDestroy returns the error that Destroy would return for any socket, or nil. It asks for a
// socket with port 0 and cookie 0, which cannot exist.
func (s *Sockets) CanDestroy() error {
	_, err := s.Destroy([]Socket{{family: unix.AF_INET}})
	return err
}
