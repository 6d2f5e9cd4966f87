package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Seen is one ARP packet, Neighbour Solicitation or Neighbour Advertisement heard
// on an interface.
type Seen struct {
	// Sender is the address that the packet claims. It is the sender's own, 0.0.0.0 or :: for a
	// probe, or the target of an advertisement.
	Sender netip.Addr
	Target netip.Addr // the address that is queried or replied to
	MAC    MAC        // the sender's, from the packet
	// IsReply is set for a solicited reply. A request whose Sender equals its Target, and an
	// unsolicited advertisement, are announcements and claim the address too.
	IsReply bool
	ToMe    bool // sent to this interface's own MAC, not by broadcast
	IsMine  bool // carries this interface's own MAC as sender
	// IsProxy is set for an IPv6 reply without the Override flag, as a proxy sends it (RFC 4861, 7.2.8).
	IsProxy bool
}

// Prober probes one LAN for addresses of one family and receives all requests and replies on it.
// ARP probes have the sender address 0.0.0.0 (RFC 5227, 2.1.1), so they change no caches.
// Solicitations use the interface's link-local address, because from :: they would look like
// duplicate address detection to a host that is adding the address.
//
// The Prober follows its interface by name. While that is absent, it receives nothing and Probe
// fails.
type Prober struct {
	dev      string
	protocol uint16 // ETH_P_ARP or ETH_P_IPV6
	fd       int
	names    *interfaceTable
	mac      MAC // the interface's, as of the last attach
	parse    arpParser
	buf      []byte
}

// NewProber opens a packet socket for ARP, or for IPv6 neighbour discovery, on the interface,
// which may be absent yet. Its descriptor stays the same when the interface comes, goes or
// changes.
func NewProber(dev string, six bool) (*Prober, error) { return newProber(dev, six, parseARP) }

// NewRealTimeProber is like NewProber, but its Drain does not allocate for the packets that it reads.
func NewRealTimeProber(dev string, six bool) (*Prober, error) {
	return newProber(dev, six, parseARPInPlace)
}

func newProber(dev string, six bool, parse arpParser) (*Prober, error) {
	protocol, filter := uint16(unix.ETH_P_ARP), arpFilter
	if six {
		protocol, filter = unix.ETH_P_IPV6, ndFilter
	}
	// Protocol 0 receives nothing until attach binds it.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("opening a packet socket (needs CAP_NET_RAW): %w", err)
	}
	if err := AttachFilter(fd, filter); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("filtering on %s: %w", dev, err)
	}
	names, err := openInterfaceTable()
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("opening a socket for interface queries: %w", err)
	}
	p := &Prober{dev: dev, protocol: protocol, fd: fd, names: names, parse: parse, buf: make([]byte, 128)}
	if err := p.Attach(); err != nil && !errors.Is(err, unix.ENODEV) {
		p.Close()
		return nil, err
	}
	return p, nil
}

// arpFilter passes ARP for IPv4 over Ethernet only.
var arpFilter = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_ARP, SkipTrue: 5},
	bpf.LoadAbsolute{Off: 14, Size: 4}, // hardware and protocol type
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ARPHRD_ETHER<<16 | unix.ETH_P_IP, SkipTrue: 3},
	bpf.LoadAbsolute{Off: 18, Size: 2}, // and their lengths
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 6<<8 | 4, SkipTrue: 1},
	bpf.RetConstant{Val: arpFrameLen},
	bpf.RetConstant{Val: 0},
}

// Attach binds the socket to the interface that has the name now. Probe does it
// too; an owner that only listens calls it when a Monitor reports a change of
// the interface. A missing interface is an error that wraps ENODEV.
func (p *Prober) Attach() error {
	_, err := p.attach()
	return err
}

func (p *Prober) attach() (int, error) {
	bound, err := p.bound()
	if err != nil {
		return 0, fmt.Errorf("probing: %w", err)
	}
	index, err := p.names.index(p.dev)
	if err != nil {
		if bound > 0 { // the interface was renamed, so stop listening on it
			err = errors.Join(err, p.detach())
		}
		return 0, fmt.Errorf("probing: %w", err)
	}
	if p.mac, err = p.names.hardwareAddr(p.dev); err != nil {
		return 0, fmt.Errorf("probing: %w", err)
	}
	if index == bound {
		return index, nil
	}
	addr := &unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(p.protocol)}
	if err := unix.Bind(p.fd, addr); err != nil {
		return 0, fmt.Errorf("listening for neighbours on %s: %w", p.dev, err)
	}
	return index, nil
}

// detach stops the socket from receiving. Binding to protocol 0 would keep receiving ARP, from all
// interfaces, so it binds to a protocol that never passes the filter.
func (p *Prober) detach() error {
	return unix.Bind(p.fd, &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_LOOPBACK)})
}

// bound asks the kernel for the index to which the socket is bound: 0 for none,
// -1 for an interface that was deleted, whose index may have come back since.
func (p *Prober) bound() (int, error) {
	addr, err := unix.Getsockname(p.fd)
	if err != nil {
		return 0, err
	}
	packet, ok := addr.(*unix.SockaddrLinklayer)
	if !ok {
		return 0, unix.EBADF
	}
	return packet.Ifindex, nil
}

// networkOrder returns a 16-bit number in network byte order, for a sockaddr.
func networkOrder(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}

// FD returns the descriptor to poll for reading. It is the same until Close.
func (p *Prober) FD() int { return p.fd }

// Close releases the sockets.
func (p *Prober) Close() error { return errors.Join(unix.Close(p.fd), p.names.close()) }

// Probe broadcasts one request for an address. Drain delivers any reply, with that address as
// Sender.
func (p *Prober) Probe(target netip.Addr) error { return p.ProbeFrom(netip.Addr{}, target) }

// ProbeFrom is Probe with an IPv4 sender address; the zero Addr stands for 0.0.0.0. A host that is
// running duplicate address detection gives up its address when it sees a probe for it from
// 0.0.0.0 (RFC 5227, 2.1.1), so the address of a host must be probed from a real one. IPv6
// solicitations ignore source.
func (p *Prober) ProbeFrom(source, target netip.Addr) error {
	if target.Is4() != (p.protocol == unix.ETH_P_ARP) {
		return fmt.Errorf("probing %s: the socket has a different address family: %w", target, unix.EAFNOSUPPORT)
	}
	index, err := p.attach()
	if err != nil {
		return err
	}
	frame, err := p.question(index, source, target)
	if err != nil {
		return fmt.Errorf("probing %s on %s: %w", target, p.dev, err)
	}
	err = sendFrame(p.fd, index, frame)
	if errors.Is(err, unix.ENETDOWN) {
		// This may be the one-time error that reports an earlier link down.
		err = sendFrame(p.fd, index, frame)
	}
	if err != nil {
		return fmt.Errorf("probing %s on %s: %w", target, p.dev, err)
	}
	return nil
}

func (p *Prober) question(index int, source, target netip.Addr) ([]byte, error) {
	if target.Is4() {
		if !source.Is4() {
			source = netip.IPv4Unspecified()
		}
		return arpFrame(nil, p.mac, source, MAC{}, target), nil
	}
	source, err := linkLocal(index)
	if err != nil {
		return nil, err
	}
	question := solicitationOf(source, target)
	return question.appendFrame(nil, p.mac), nil
}

// Drain passes a bounded number of pending packets to f. It does not allocate if there are none. An
// interface that is down or gone is not an error.
func (p *Prober) Drain(f func(Seen)) error {
	for range drainLimit {
		n, kind, errno := receiveFrame(p.fd, p.buf)
		switch {
		case errno == unix.EAGAIN:
			return nil
		case errno == unix.EINTR:
		case errno == unix.ENETDOWN || errno == unix.ENXIO:
			// Down, or gone and perhaps back under another index. The error is
			// reported once.
			if err := p.Attach(); err != nil && !errors.Is(err, unix.ENODEV) {
				return err
			}
		case errno != 0:
			return fmt.Errorf("listening for neighbours on %s: %w", p.dev, errno)
		case kind != unix.PACKET_OUTGOING:
			if s, whole := readSeen(p.protocol, p.buf[:n], kind, p.mac, p.parse); whole {
				f(s)
			}
		}
	}
	return nil
}

// receiveFrame reads one frame and returns its length and sll_pkttype.
func receiveFrame(fd int, buf []byte) (int, uint8, unix.Errno) {
	var from unix.RawSockaddrLinklayer
	size := uint32(unsafe.Sizeof(from))
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)),
		0, uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)))
	return int(n), from.Pkttype, errno
}

// readSeen reads a frame that a filter has passed; own is the interface's address.
func readSeen(protocol uint16, frame []byte, kind uint8, own MAC, parse arpParser) (s Seen, whole bool) {
	switch {
	case protocol == unix.ETH_P_ARP && len(frame) >= arpFrameLen:
		s, whole = parse(frame[etherLen:])
		if !whole {
			return s, false
		}
	case protocol == unix.ETH_P_IPV6 && len(frame) >= claimCapture:
		s.MAC = MAC(frame[6:12])
		s.Sender = netip.AddrFrom16([16]byte(frame[etherLen+8 : etherLen+24]))
		s.Target = netip.AddrFrom16([16]byte(frame[ndTarget:claimCapture]))
		if frame[icmpv6Type] == neighbourAdvert {
			s.IsReply, s.Sender = frame[ndFlags]&ndFlagSolicited != 0, s.Target
			s.IsProxy = s.IsReply && frame[ndFlags]&ndFlagOverride == 0
		}
	default:
		return s, false
	}
	s.ToMe = kind == unix.PACKET_HOST
	s.IsMine = s.MAC == own
	return s, true
}
