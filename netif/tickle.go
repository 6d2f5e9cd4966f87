package netif

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Tickler sends "tickle ACKs": bare TCP ACK segments with wrong numbers. The peer of such a
// connection replies with a correct ACK (RFC 9293 section 3.10.7.4), and a host that has the address
// but not the connection resets it. A connection that works is not affected.
type Tickler struct {
	fd   int
	from ZonedAddr
}

// OpenTickler opens a raw socket that sends from a local address, so that routes, rules and
// connection tracking apply. It needs CAP_NET_RAW. Close it soon, because the kernel copies
// incoming segments to it.
func OpenTickler(from ZonedAddr) (*Tickler, error) {
	family := unix.AF_INET6
	if from.IP.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
	if err != nil {
		return nil, fmt.Errorf("opening a raw TCP socket: %w", err)
	}
	t := &Tickler{fd, from}
	// Segments that wait for ARP count against the buffer. The default size merely sends fewer.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 1<<20)
	if from.Zone != 0 {
		err = bindToIndex(fd, from.Zone)
	}
	if err = cmp.Or(err, unix.Bind(fd, t.sockaddr(from.IP))); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("binding a raw TCP socket to %s: %w", from.IP, err)
	}
	return t, nil
}

// bindToIndex is SO_BINDTOIFINDEX, which kernels before 5.0 lack.
func bindToIndex(fd, index int) error {
	request, err := unix.NewIfreq("")
	if err != nil {
		return err
	}
	request.SetUint32(uint32(index))
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFNAME, request); err != nil {
		return err
	}
	return unix.BindToDevice(fd, request.Name())
}

// Close releases the socket.
func (t *Tickler) Close() error { return unix.Close(t.fd) }

func (t *Tickler) sockaddr(ip netip.Addr) unix.Sockaddr {
	if ip.Is4() {
		return &unix.SockaddrInet4{Addr: ip.As4()}
	}
	return &unix.SockaddrInet6{Addr: ip.As16(), ZoneId: uint32(t.from.Zone)}
}

// Tickle sends four segments for one connection, with 0 and 2³¹ as the sequence and acknowledgement
// numbers in all combinations. Since Linux 6.1, a stateful firewall drops only a segment whose numbers
// are ahead of the connection's, and one of the four is behind in both; earlier kernels drop all
// four. It fails only if no segment could be sent.
func (t *Tickler) Tickle(localPort uint16, remote netip.AddrPort) (err error) {
	local, to, sent := netip.AddrPortFrom(t.from.IP, localPort), t.sockaddr(remote.Addr()), false
	for n := range uint32(4) {
		segment := ackSegment(local, remote, n>>1<<31, n<<31)
		err = unix.Sendto(t.fd, segment[:], 0, to)
		sent = sent || err == nil
	}
	if sent {
		return nil
	}
	return fmt.Errorf("sending a TCP segment from %s: %w", t.from.IP, err)
}

const (
	tcpHeaderSize = 20
	tcpFlagACK    = 0x10
	// tickleWindow is not 0, so that a peer that accepts a segment is not stalled by it.
	tickleWindow = 0xffff
)

func ackSegment(from, to netip.AddrPort, seq, ack uint32) (b [tcpHeaderSize]byte) {
	be := binary.BigEndian
	be.PutUint16(b[0:], from.Port())
	be.PutUint16(b[2:], to.Port())
	be.PutUint32(b[4:], seq)
	be.PutUint32(b[8:], ack)
	b[12], b[13] = tcpHeaderSize/4<<4, tcpFlagACK
	be.PutUint16(b[14:], tickleWindow)

	// The pseudo-headers of IPv4 and IPv6 have the same sum but for the addresses.
	sum := uint32(unix.IPPROTO_TCP + tcpHeaderSize)
	for _, part := range [][]byte{from.Addr().AsSlice(), to.Addr().AsSlice(), b[:]} {
		for ; len(part) > 0; part = part[2:] {
			sum += uint32(be.Uint16(part))
		}
	}
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	be.PutUint16(b[16:], ^uint16(sum))
	return b
}
