package traffic

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Answers reports whether a machine replies at an address before ctx ends. It sends a ping, and connects
// to the TCP port, because firewalls often allow only one of the two. A refused connection is a reply.
// Without a route to the address, the probes leave by the interface dev.
func Answers(ctx context.Context, to netip.AddrPort, dev string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	replies := make(chan bool, 2)
	go func() { replies <- pings(ctx, to.Addr(), dev) }()
	go func() { replies <- connects(ctx, to, dev) }()
	if <-replies {
		return true
	}
	return <-replies
}

func dial(ctx context.Context, network, address, dev string) (net.Conn, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, network, address)
	if !errors.Is(err, unix.ENETUNREACH) {
		return conn, err
	}
	dialer.Control = func(_, _ string, c syscall.RawConn) error {
		var bindErr error
		err := c.Control(func(fd uintptr) { bindErr = unix.BindToDevice(int(fd), dev) })
		return errors.Join(err, bindErr)
	}
	return dialer.DialContext(ctx, network, address)
}

func connects(ctx context.Context, to netip.AddrPort, dev string) bool {
	conn, err := dial(ctx, "tcp", to.String(), dev)
	if err != nil {
		return errors.Is(err, unix.ECONNREFUSED)
	}
	conn.Close()
	return true
}

func pings(ctx context.Context, to netip.Addr, dev string) bool {
	network := "ip4:1"
	var request, reply icmp.Type = ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply
	if to.Is6() {
		network = "ip6:58"
		request, reply = ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
	}
	conn, err := dial(ctx, network, to.String(), dev)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	message, err := (&icmp.Message{Type: request, Body: &icmp.Echo{ID: rand.IntN(1 << 16)}}).Marshal(nil)
	if err != nil {
		return false
	}
	if _, err := conn.Write(message); err != nil {
		return false
	}
	packets, ok := conn.(net.PacketConn) // unlike Read, ReadFrom strips the IPv4 header
	for b := make([]byte, 2*headerSize); ok; {
		n, _, err := packets.ReadFrom(b) // the socket is connected, so it receives only from that address
		if err != nil {
			break
		}
		if m, err := icmp.ParseMessage(request.Protocol(), b[:n]); err == nil && m.Type == reply {
			return true
		}
	}
	return false
}
