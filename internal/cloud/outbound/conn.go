package outbound

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/stricttls"
)

// fallbackDelay is how long a host name may take to connect before its other addresses are tried too.
const fallbackDelay = 250 * time.Millisecond

// open connects for one request. No connection is kept, because an idle one may die unnoticed, and a
// move that is written to it would wait for its whole timeout.
func (c *Client) open(ctx context.Context, req *http.Request) (*timedConn, error) {
	secure, address := req.URL.Scheme == "https", hostPort(req.URL)
	proxy, err := c.proxyFor(req)
	if err != nil {
		return nil, err
	}
	peer := address
	if proxy != nil {
		peer = hostPort(proxy)
	}
	conn, err := c.dial(ctx, peer)
	if err != nil {
		return nil, err
	}
	l := &timedConn{Conn: conn}
	l.stream = l
	if tcp, ok := conn.(*net.TCPConn); ok {
		// Discard unsent data on close.
		err = tcp.SetLinger(0)
	}
	if err == nil && proxy != nil {
		err = l.tunnel(ctx, proxy, address)
	}
	if err == nil && secure {
		stream := tlsClient(l.stream, req.URL.Hostname(), c.sessions)
		l.stream, err = stream, stream.HandshakeContext(ctx)
	}
	if err != nil {
		l.cut()
		return nil, err
	}
	return l, nil
}

// tlsClient is tls.Client with Go's default limits, which the daemon lifts for its health checks.
func tlsClient(conn net.Conn, name string, sessions tls.ClientSessionCache) *tls.Conn {
	return tls.Client(stricttls.RefuseSHA1(conn), tlsConfig(name, sessions))
}

func tlsConfig(name string, sessions tls.ClientSessionCache) *tls.Config {
	return &tls.Config{ServerName: name, ClientSessionCache: sessions, VerifyPeerCertificate: stricttls.CheckPeerKeySizes}
}

// dial connects. Neither a failed name server nor a failed zone may delay it for long, so after
// fallbackDelay it also tries the name's last known address, and all its current ones.
func (c *Client) dial(ctx context.Context, address string) (net.Conn, error) {
	if _, err := netip.ParseAddrPort(address); err == nil {
		return c.connect(ctx, "tcp", address)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.mu.Lock()
	known := c.known[address]
	c.mu.Unlock()
	first := make(chan net.Conn, 1)
	try := func(to string) error {
		conn, err := c.connect(ctx, "tcp", to)
		if err != nil {
			return err
		}
		select {
		case first <- conn:
			cancel()
		default:
			conn.Close()
		}
		return nil
	}
	var err error // of the name itself
	var attempts sync.WaitGroup
	attempts.Go(func() { err = try(address) })
	if clock.Wait(ctx, fallbackDelay) {
		if known != "" {
			attempts.Go(func() { _ = try(known) })
		}
		for _, to := range c.resolve(ctx, address) {
			attempts.Go(func() { _ = try(to) })
		}
	}
	attempts.Wait()
	if len(first) == 0 {
		return nil, err
	}
	conn := <-first
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known[address] = conn.RemoteAddr().String()
	return conn, nil
}

// resolve returns the addresses of host:port, or none if they are unknown or the guard forbids the name.
func resolve(ctx context.Context, address string) (all []string) {
	name, port, err := net.SplitHostPort(address)
	if err != nil || guard(address) != nil {
		return nil
	}
	hosts, _ := net.DefaultResolver.LookupHost(ctx, name) // dialling the name reports the error
	for _, host := range hosts {
		all = append(all, net.JoinHostPort(host, port))
	}
	return all
}

// errLate means that a request was not sent because its deadline had passed.
var errLate = errors.New("the deadline has passed")

// timedConn is a connection on which nothing is delivered after the deadline of its request,
// neither by a process that was stopped before it wrote nor from the kernel's buffers.
type timedConn struct {
	net.Conn               // the TCP connection
	stream   net.Conn      // the same, with TLS if that is used
	until    time.Duration // time since boot; 0 for no limit
	sent     bool          // a part of the request has been sent
}

func (l *timedConn) begin(until time.Duration) {
	if l.sent, l.until = false, until; until != 0 {
		left := until - clock.Now().Since
		l.control(func(fd int) {
			_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(max(left.Milliseconds(), 1)))
		})
	}
}

// Write sends data unless the deadline has passed.
func (l *timedConn) Write(b []byte) (int, error) {
	if l.until != 0 && clock.Now().Since >= l.until {
		return 0, errLate
	}
	l.sent = true
	return l.Conn.Write(b)
}

// cut closes the connection at once, and discards unsent data. It sends no TLS close_notify, which
// could block on a peer that does not read.
func (l *timedConn) cut() { _ = l.Conn.Close() }

// control calls do with the socket, unless it is closed.
func (l *timedConn) control(do func(fd int)) {
	if tcp, ok := l.Conn.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { do(int(fd)) })
		}
	}
}

// home binds connections to an address that stays on this node. The src of a route may make the
// kernel prefer a floating one, and the provider would send its replies to that address's previous
// holder.
type home struct {
	moves func(netip.Addr) bool // nil if no address floats
	route func(to netip.Addr) (source netip.Addr, others []netip.Addr)
}

// control is the Control function of a net.Dialer. Without another address or a known route, the
// kernel chooses.
func (h *home) control(_, address string, socket syscall.RawConn) error {
	if h.moves == nil {
		return nil
	}
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	source, others := h.route(to.Addr().Unmap())
	if !source.IsValid() || !h.moves(source) {
		return nil
	}
	for _, a := range others {
		if a.Is4() != source.Is4() || a.IsLinkLocalUnicast() || h.moves(a) {
			continue
		}
		at := unix.Sockaddr(&unix.SockaddrInet6{Addr: a.As16()})
		if a.Is4() {
			at = &unix.SockaddrInet4{Addr: a.As4()}
		}
		failed := socket.Control(func(fd uintptr) { err = unix.Bind(int(fd), at) })
		if failed == nil && err == nil {
			return nil
		}
	}
	return nil
}

// routeTo returns the kernel's source address for a destination, and all addresses of the outgoing
// interface.
func routeTo(to netip.Addr) (source netip.Addr, others []netip.Addr) {
	routes, err := netlink.RouteGet(net.IP(to.AsSlice()))
	if err != nil || len(routes) == 0 {
		return source, nil
	}
	source, _ = netip.AddrFromSlice(routes[0].Src)
	dev, err := net.InterfaceByIndex(routes[0].LinkIndex)
	if err != nil {
		return source, nil
	}
	all, err := dev.Addrs()
	if err != nil {
		return source, nil
	}
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			others = append(others, p.Addr())
		}
	}
	return source.Unmap(), others
}
