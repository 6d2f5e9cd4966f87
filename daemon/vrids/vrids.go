// Package vrids finds out which virtual router IDs (VRIDs) are in use on this host's LANs, and by
// whom. Listen captures adverts on its own packet socket, so it works without a daemon. Table
// matches them against the instances that a daemon knows from its configuration and its mesh.
// Table is not safe for concurrent use.
package vrids

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// The group addresses of VRRP on Ethernet: 224.0.0.18 and ff02::12.
var groups = [][6]byte{{0x01, 0, 0x5e, 0, 0, 0x12}, {0x33, 0x33, 0, 0, 0, 0x12}}

// Listen calls each for every advert that arrives on or leaves the interfaces. It blocks until ctx
// is done, and needs CAP_NET_RAW.
func Listen(ctx context.Context, interfaces []string, each func(Row)) error {
	all, err := net.Interfaces()
	if err != nil {
		return fmt.Errorf("listing interfaces: %w", err)
	}
	indexes := make(map[string]int, len(all))
	for _, i := range all {
		indexes[i.Name] = i.Index
	}
	names := map[int]string{}
	for _, name := range interfaces {
		if indexes[name] == 0 {
			return fmt.Errorf("interface %s: no such network interface", name)
		}
		names[indexes[name]] = name
	}
	// SOCK_DGRAM strips the link-layer header, whatever the medium. Only a socket for all protocols
	// sees what this host sends.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("listening needs CAP_NET_RAW, so run the command as root: %w", err)
	}
	if err != nil {
		return fmt.Errorf("opening a packet socket: %w", err)
	}
	defer unix.Close(fd)
	if err := prepare(fd, names); err != nil {
		return fmt.Errorf("listening for adverts: %w", err)
	}
	buf := make([]byte, 64<<10)
	for ctx.Err() == nil {
		n, from, err := unix.Recvfrom(fd, buf, 0)
		if errors.Is(err, unix.EINTR) || errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ENETDOWN) {
			continue
		}
		if err != nil {
			return fmt.Errorf("listening for adverts: %w", err)
		}
		ll, ok := from.(*unix.SockaddrLinklayer)
		if !ok || names[ll.Ifindex] == "" {
			continue
		}
		if a, ok := decode(buf[:n]); ok {
			a.Interface, a.Own = names[ll.Ifindex], ll.Pkttype == unix.PACKET_OUTGOING
			each(a)
		}
	}
	return nil
}

// pollTime is how soon the end of the context is noticed.
const pollTime = 100 * time.Millisecond

func prepare(fd int, names map[int]string) error {
	program, err := bpf.Assemble(adverts)
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(program))
	for n, i := range program {
		filter[n] = unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K}
	}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}); err != nil {
		return err
	}
	timeout := unix.NsecToTimeval(int64(pollTime))
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return err
	}
	for index := range names {
		for _, g := range groups {
			m := unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_MULTICAST, Alen: uint16(len(g))}
			copy(m.Address[:], g[:])
			// This fails on an interface without multicast, where unicast adverts are still heard.
			_ = unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &m)
		}
	}
	all := [2]byte{0, unix.ETH_P_ALL}
	return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: *(*uint16)(unsafe.Pointer(&all))})
}

// adverts passes VRRP and, for IPv4, the Authentication Header.
var adverts = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 0, Size: 1},
	bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 4},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: 6, SkipTrue: 4},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 4, SkipTrue: 6},
	bpf.LoadAbsolute{Off: 9, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: packet.ProtocolVRRP, SkipTrue: 3},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: packet.ProtocolAH, SkipTrue: 2, SkipFalse: 3},
	bpf.LoadAbsolute{Off: 6, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: packet.ProtocolVRRP, SkipTrue: 1},
	bpf.RetConstant{Val: 0xffff},
	bpf.RetConstant{Val: 0},
}

const ipv6HeaderLen = 40

// decode parses an advert, starting at its IP header. It ignores the checksum: a sender with wrong
// checksums still uses the VRID.
func decode(b []byte) (Row, bool) {
	family := uint8(packet.FamilyIPv4)
	var pdu []byte
	var sender netip.Addr
	switch {
	case len(b) >= ipv6HeaderLen && b[0]>>4 == 6:
		family, pdu = packet.FamilyIPv6, b[ipv6HeaderLen:]
		sender = netip.AddrFrom16([16]byte(b[8:24]))
	default:
		h, err := packet.DecodeIPv4(b)
		if err != nil || h.AH != nil && h.AH[0] != packet.ProtocolVRRP {
			return Row{}, false
		}
		pdu, sender = h.Payload, h.Source
	}
	a, err := packet.Decode(pdu, family)
	if err != nil || a.Type != packet.TypeAdvertisement || a.Version != 2 && a.Version != 3 {
		return Row{}, false
	}
	return Row{
		Family: int(family), VRID: int(a.VRID), Sender: sender, Priority: int(a.Priority), Version: int(a.Version), IntervalMS: a.Interval.Milliseconds(),
		Addresses: a.List(), Adverts: 1,
	}, true
}
