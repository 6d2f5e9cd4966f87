package mtu

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// lostSize returns the MTU of the route to an address if packets of that size are lost while small
// ones pass, and otherwise 0. A path that reports its MTU by ICMP is not a problem, because the
// kernel adapts to it.
func lostSize(ctx context.Context, to netip.Addr) int {
	e, err := dialEcho(to.Unmap())
	if err != nil {
		return 0 // no raw socket or no route, so nothing can be measured
	}
	defer e.file.Close()
	size, err := e.mtu()
	if err != nil || size <= smallEcho || !onlyLargeLost(size, func(size, tries int) bool { return e.passes(ctx, size, tries) }) {
		return 0
	}
	if now, err := e.mtu(); err != nil || now != size {
		return 0 // path MTU discovery has just worked
	}
	return size
}

// onlyLargeLost reports whether packets of the given size are lost while small ones pass. It
// alternates both sizes, so that random loss or a short outage is not taken for an MTU problem.
func onlyLargeLost(size int, passes func(size, tries int) bool) bool {
	if !passes(smallEcho, maxTries) || passes(size, maxTries) {
		return false
	}
	for range confirmations {
		if !passes(smallEcho, 1) || passes(size, 1) {
			return false
		}
	}
	return true
}

// echoSocket sends ICMP echo requests to one address, never fragmented (IP_MTU_DISCOVER in ip(7)
// and ipv6(7)).
type echoSocket struct {
	file *os.File
	fd   int
	v6   bool
	seq  int
}

func dialEcho(to netip.Addr) (*echoSocket, error) {
	e := &echoSocket{v6: to.Is6()}
	family, proto, level, discover, noFragments := unix.AF_INET, unix.IPPROTO_ICMP, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO
	var addr unix.Sockaddr = &unix.SockaddrInet4{Addr: [4]byte(to.AsSlice()[:4])}
	if e.v6 {
		family, proto, level, discover, noFragments = unix.AF_INET6, unix.IPPROTO_ICMPV6, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_DO
		addr = &unix.SockaddrInet6{Addr: to.As16()}
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, proto)
	if err != nil {
		return nil, fmt.Errorf("opening an ICMP socket: %w", err)
	}
	if err := errors.Join(unix.SetsockoptInt(fd, level, discover, noFragments), unix.Connect(fd, addr)); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("connecting an ICMP socket to %s: %w", to, err)
	}
	e.fd, e.file = fd, os.NewFile(uintptr(fd), "echo")
	return e, nil
}

func (e *echoSocket) mtu() (int, error) {
	if e.v6 {
		return unix.GetsockoptInt(e.fd, unix.IPPROTO_IPV6, unix.IPV6_MTU)
	}
	return unix.GetsockoptInt(e.fd, unix.IPPROTO_IP, unix.IP_MTU)
}

// passes reports whether any of the given number of echoes gets a reply. size includes the IP
// header. If the test cannot be made, it returns true.
func (e *echoSocket) passes(ctx context.Context, size, tries int) bool {
	header, typ, reply := ipv4.HeaderLen, icmp.Type(ipv4.ICMPTypeEcho), byte(ipv4.ICMPTypeEchoReply)
	if e.v6 {
		header, typ, reply = ipv6.HeaderLen, ipv6.ICMPTypeEchoRequest, byte(ipv6.ICMPTypeEchoReply)
	}
	id := os.Getpid() & 0xffff
	buf := make([]byte, size+ipv4.HeaderLen)
	for range tries {
		if ctx.Err() != nil {
			return true
		}
		e.seq++
		packet, err := (&icmp.Message{Type: typ, Body: &icmp.Echo{ID: id, Seq: e.seq, Data: make([]byte, size-header-8)}}).Marshal(nil)
		if err != nil {
			return true
		}
		if _, err := e.file.Write(packet); err != nil {
			return true // the kernel already knows that the packet is too large
		}
		_ = e.file.SetReadDeadline(time.Now().Add(echoTimeout))
		for {
			n, err := e.file.Read(buf)
			if err != nil {
				break
			}
			b := buf[:n]
			if !e.v6 { // an IPv4 raw socket includes the IP header, see raw(7)
				b = b[min(len(b), int(b[0]&0xf)*4):]
			}
			if len(b) >= 8 && b[0] == reply && int(binary.BigEndian.Uint16(b[4:])) == id && int(binary.BigEndian.Uint16(b[6:])) == e.seq {
				return true
			}
		}
	}
	return false
}
