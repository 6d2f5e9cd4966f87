package preflight

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/sockfilter"
)

// Port is an interface that runs VRRP, with the peers' addresses on its LAN and the floating
// addresses of the same family.
type Port struct {
	Interface string
	Source    netip.Addr
	Peers     []netip.Addr
	VIPs      []netip.Addr
	// Virtual is the MAC address of an instance with use_vmac. Own means that no other node
	// currently uses it.
	Virtual net.HardwareAddr
	Own     bool
	// MulticastOnly leaves out the packets to the peers, for which the kernel would send ARP.
	MulticastOnly bool
	// NoMulticast and NoUnicast mean that no instance sends such VRRP packets. Their loss is not a
	// finding, but they still serve the other tests where they pass.
	NoMulticast, NoUnicast bool
}

const (
	protocol = 112                    // VRRP
	magic    = "keepmesh preflight"   // follows eight zero bytes, which read as VRRP version 0
	pause    = 200 * time.Millisecond // between rounds; packets are repeated in case one is lost
)

// family is what differs between IPv4 and IPv6.
type family struct {
	domain, header            int
	group                     netip.Addr // VRRP's
	multicast, unicast, large Kind
}

var (
	ipv4 = family{unix.AF_INET, 20, netip.MustParseAddr("224.0.0.18"), Multicast, Unicast, Large}
	ipv6 = family{unix.AF_INET6, 40, netip.MustParseAddr("ff02::12"), Multicast6, Unicast6, Large6}
)

func familyOf(address string) *family {
	if strings.Contains(address, ":") {
		return &ipv6
	}
	return &ipv4
}

// payload builds a test packet: the run ID, the kind, the sender's name, the kinds that it has
// received, its address and its clock.
func payload(run uint64, kind Kind, node, echo, source string, size int) []byte {
	b := make([]byte, 8, 64)
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint64(b, run)
	for _, field := range []string{string(kind), node, echo, source, strconv.FormatInt(time.Now().UnixMilli(), 10)} {
		field = field[:min(len(field), 255)]
		b = append(b, byte(len(field)))
		b = append(b, field...)
	}
	if len(b) < size {
		b = append(b, make([]byte, size-len(b))...)
	}
	return b
}

// senderState is what a sender's last packet says: the kinds that it has received, and how far its
// clock is ahead.
type senderState struct {
	echo  string
	ahead time.Duration
}

func parse(b []byte, run uint64) (kind Kind, node, source string, w senderState, ok bool) {
	const head = 8 + len(magic) + 8
	if len(b) < head+2 || string(b[8:8+len(magic)]) != magic || binary.BigEndian.Uint64(b[head-8:]) != run {
		return "", "", "", w, false
	}
	// kind, node, echo, source and clock
	fields, found := make([]string, 5), 0
	for rest := b[head:]; found < len(fields) && len(rest) > 0 && len(rest) > int(rest[0]); found++ {
		fields[found], rest = string(rest[1:1+int(rest[0])]), rest[1+int(rest[0]):]
	}
	if ms, err := strconv.ParseInt(fields[4], 10, 64); err == nil {
		w.ahead = time.Until(time.UnixMilli(ms))
	}
	w.echo = fields[2]
	return Kind(fields[0]), fields[1], fields[3], w, found >= 3
}

// Probe sends and receives test packets on all ports until ctx ends. It waits before sending, so
// that nodes that start at the same moment are listening.
func Probe(ctx context.Context, node string, run uint64, ports []Port) ([]Sent, []Heard) {
	var mu sync.Mutex
	var all sync.WaitGroup
	var sent []Sent
	var heard []Heard
	for _, p := range ports {
		all.Go(func() {
			s, h := p.probe(ctx, node, run)
			mu.Lock()
			defer mu.Unlock()
			sent, heard = append(sent, s...), append(heard, h...)
		})
	}
	all.Wait()
	return sent, heard
}

func (p *Port) probe(ctx context.Context, node string, run uint64) ([]Sent, []Heard) {
	bad := func(err error) []Sent {
		return []Sent{{Interface: p.Interface, Source: p.Source.String(), Kind: familyOf(p.Source.String()).multicast, Error: err.Error()}}
	}
	dev, err := net.InterfaceByName(p.Interface)
	if err != nil {
		return bad(err), nil
	}
	raw, err := rawSocket(dev, p.Source)
	if err != nil {
		return bad(err), nil
	}
	defer unix.Close(raw)
	wire, err := packetSocket(dev, p.Source.Is6())
	if err != nil {
		return bad(err), nil
	}
	defer unix.Close(wire)
	foreign, err := foreignSocket(dev, familyOf(p.Source.String()))
	if err != nil {
		return bad(err), nil
	}
	defer unix.Close(foreign)

	rawHeader := ipHeader
	if p.Source.Is6() {
		rawHeader = func([]byte) int { return 0 } // the kernel strips it
	}
	type key struct {
		from, source string
		kind         Kind
	}
	before, after := map[key]senderState{}, map[key]senderState{} // before and after the input filter
	read := func(fd int, into map[key]senderState, header func([]byte) int) {
		b := make([]byte, 64<<10)
		for {
			n, _, err := unix.Recvfrom(fd, b, unix.MSG_DONTWAIT)
			if err != nil || n == 0 {
				return
			}
			if head := header(b); head <= n {
				if kind, from, source, w, ok := parse(b[head:n], run); ok && from != node {
					into[key{from, source, kind}] = w
				}
			}
		}
	}
	var sent []Sent
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for round := 0; ; round++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			read(wire, before, ipHeader)
			read(raw, after, rawHeader)
			var heard []Heard
			for k, w := range before {
				_, passed := after[k]
				h := Heard{Ahead: w.ahead, From: k.from, Source: k.source, Kind: k.kind, Interface: p.Interface, Filtered: !passed}
				for kind := range strings.FieldsSeq(w.echo) {
					h.Echo = append(h.Echo, Kind(kind))
				}
				heard = append(heard, h)
			}
			slices.SortFunc(heard, func(a, b Heard) int {
				return strings.Compare(a.From+string(a.Kind)+a.Source, b.From+string(b.Kind)+b.Source)
			})
			return sent, heard
		}
		read(wire, before, ipHeader)
		read(raw, after, rawHeader)
		// The first rounds only listen, for nodes that start late.
		if round >= 2 {
			var kinds []string
			for _, vip := range p.testedVIPs() {
				kinds = append(kinds, sends+string(From(vip)))
			}
			for k := range before {
				// A host that has the address itself discards such packets after the packet socket.
				if _, is := k.kind.vip(); is {
					kinds = append(kinds, string(k.kind))
				}
			}
			for k := range after {
				if _, is := k.kind.vip(); !is {
					kinds = append(kinds, string(k.kind))
				}
			}
			sent = p.send(raw, foreign, node, strings.Join(kinds, " "), run, dev)
		}
	}
}

// ipHeader returns the length of the IP header.
func ipHeader(b []byte) int {
	if b[0]>>4 == 6 {
		return 40
	}
	return int(b[0]&15) * 4
}

// sends marks a kind in the echo as one that the sender sends itself. Not every host knows a
// floating address.
const sends = "+"

// send sends one packet of each kind. Those with a floating source address use the socket foreign.
func (p *Port) send(fd, foreign int, node, echo string, run uint64, dev *net.Interface) []Sent {
	out := []Sent{}
	source := p.Source.WithZone("").String()
	one := func(kind Kind, size int, to ...netip.Addr) {
		s := Sent{Interface: p.Interface, Source: source, MTU: dev.MTU, Kind: kind}
		if s.Unused = p.NoUnicast; kind == familyOf(source).multicast {
			s.Unused = p.NoMulticast
		}
		for _, a := range p.Peers {
			s.Peers = append(s.Peers, a.WithZone("").String())
		}
		for _, a := range to {
			var sa unix.Sockaddr = &unix.SockaddrInet6{Addr: a.As16(), ZoneId: uint32(dev.Index)}
			if a.Is4() {
				sa = &unix.SockaddrInet4{Addr: a.As4()}
			}
			b, by := payload(run, kind, node, echo, source, size), fd
			if vip, is := kind.vip(); is {
				b, by = withHeader(netip.MustParseAddr(vip), a, b), foreign
			}
			err := unix.Sendto(by, b, 0, sa)
			switch {
			case errors.Is(err, unix.EPERM):
				s.Error = ownFilter
			case err != nil:
				s.Error = fmt.Sprintf("sending to %s: %v", a, err)
			}
		}
		out = append(out, s)
	}
	f := familyOf(source)
	one(f.multicast, 0, f.group)
	if len(p.Peers) > 0 && !p.MulticastOnly {
		one(f.unicast, 0, p.Peers...)
		one(f.large, dev.MTU-f.header, p.Peers...)
	}
	for _, vip := range p.testedVIPs() {
		one(From(vip), 0, p.Peers...)
	}
	if mac := p.testedMAC(); mac != nil {
		kind := FromMAC(mac)
		s := Sent{Interface: p.Interface, Source: source, MTU: dev.MTU, Kind: kind}
		if err := sendFrame(dev, mac, p.Source, f.group, payload(run, kind, node, echo, source, 0)); err != nil {
			s.Error = err.Error()
		}
		out = append(out, s)
	}
	return out
}

// ownFilter is a value of Sent.Error that nodes of all releases compare, so it must not be reworded.
const ownFilter = "this host's own output filter drops it"

// rawSocket opens a socket that receives what the input filter lets pass.
func rawSocket(dev *net.Interface, source netip.Addr) (int, error) {
	fd, err := unix.Socket(familyOf(source.String()).domain, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return -1, fmt.Errorf("opening a raw socket: %w; the daemon needs CAP_NET_RAW", err)
	}
	err = unix.BindToDevice(fd, dev.Name)
	if source.Is6() {
		err = errors.Join(err,
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_IF, dev.Index),
			unix.SetsockoptIPv6Mreq(fd, unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP, &unix.IPv6Mreq{Interface: uint32(dev.Index), Multiaddr: ipv6.group.As16()}),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, 255),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE),
		)
	} else {
		err = errors.Join(err,
			unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: int32(dev.Index), Address: source.As4()}),
			unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_ADD_MEMBERSHIP, &unix.IPMreqn{Ifindex: int32(dev.Index), Multiaddr: ipv4.group.As4()}),
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_TTL, 255),
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_LOOP, 0),
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, 255),
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE),
		)
	}
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("preparing a raw socket on %s: %w", dev.Name, err)
	}
	return fd, nil
}

// packetSocket opens a socket that sees VRRP packets before any filter. It binds to all protocols,
// because a socket for a single one comes after the frame filters (__netif_receive_skb_core in
// net/core/dev.c).
func packetSocket(dev *net.Interface, six bool) (int, error) {
	kind, next := uint32(unix.ETH_P_IP), uint32(9) // offset of the protocol number in the IP header
	if six {
		kind, next = unix.ETH_P_IPV6, 6
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("opening a packet socket: %w", err)
	}
	err = sockfilter.Attach(fd, []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}, // those are for another interface
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipFalse: 5},
		bpf.LoadExtension{Num: bpf.ExtProto},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: kind, SkipFalse: 3},
		bpf.LoadAbsolute{Off: next, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: protocol, SkipFalse: 1},
		bpf.RetConstant{Val: 64 << 10},
		bpf.RetConstant{Val: 0},
	})
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: everything, Ifindex: dev.Index})
	}
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("listening on %s: %w", dev.Name, err)
	}
	return fd, nil
}
