package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// socket is the connection of one check. For a datagram socket, send and receive return ICMP
// errors.
type socket struct {
	*os.File
	unwatch func() bool
}

// begin makes a socket that is connecting, or connected; prepare is given it before that. On
// failure the outcome says what that means for the check.
func (c *Conn) begin(kind, proto int, prepare func(fd int)) (int, *outcome) {
	for range connectAttempts {
		fd, o := c.beginOnce(kind, proto, prepare)
		if o != nil || kind == unix.SOCK_RAW || !abortIfSelfConnected(fd, c.To) {
			return fd, o
		}
		unix.Close(fd)
	}
	return -1, new(c.notConnected(unix.ECONNREFUSED))
}

func (c *Conn) beginOnce(kind, proto int, prepare func(fd int)) (int, *outcome) {
	fam := family(c.To.Addr())
	fd, err := newSocket(fam, kind, proto)
	if err != nil {
		return -1, new(skipped(fmt.Errorf("creating a socket: %w", err)))
	}
	prepare(fd)
	if err := c.Via.apply(fd, fam); err != nil {
		unix.Close(fd)
		return -1, new(skipped(err))
	}
	if errno := rawConnect(fd, c.To); errno != 0 && errno != unix.EINPROGRESS {
		unix.Close(fd)
		return -1, new(c.notConnected(errno))
	}
	return fd, nil
}

// notMade returns why the connection failed. It returns 0 if the connection was established, even
// if it has been reset since, because its data can still be read.
func notMade(fd int) syscall.Errno {
	code, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	if isReset(syscall.Errno(code)) {
		return 0
	}
	return syscall.Errno(code)
}

// open is begin for a socket whose time runs from now and ends with ctx.
func (c *Conn) open(ctx context.Context, kind, proto int) (*socket, *outcome) {
	fd, o := c.begin(kind, proto, func(fd int) {
		if kind != unix.SOCK_STREAM {
			reportErrors(fd)
		}
	})
	if o != nil {
		return nil, o
	}
	if kind == unix.SOCK_RAW {
		empty(fd)
	}
	s := &socket{File: os.NewFile(uintptr(fd), "check")}
	if err := s.SetDeadline(time.Now().Add(c.Timeout)); err != nil {
		s.Close()
		return nil, new(skipped(fmt.Errorf("watching a socket: %w", err)))
	}
	s.unwatch = context.AfterFunc(ctx, func() { s.SetDeadline(time.Unix(1, 0)) })
	return s, nil
}

// empty discards what a raw socket received before it was connected. The replies to other checks
// could otherwise fill its buffer.
func empty(fd int) {
	var b [1]byte
	for {
		if _, _, err := unix.Recvfrom(fd, b[:], unix.MSG_DONTWAIT); err != nil && err != unix.EINTR {
			return
		}
	}
}

// reportErrors asks for all ICMP errors, not only those that the kernel takes for final; of
// the two options a socket has that of its family. Without them a check ends by its time limit.
func reportErrors(fd int) {
	_ = unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_RECVERR, 1)
	_ = unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_RECVERR, 1)
}

// receive waits for a datagram, which may be empty: that is no end of file.
func (s *socket) receive(b []byte) (int, error) {
	n, err := s.Read(b)
	if errors.Is(err, io.EOF) {
		return 0, nil
	}
	return n, err
}

func (s *socket) end() {
	s.unwatch()
	s.Close()
}

// broken is the outcome of a socket that failed: by an ICMP error or by its time.
func broken(err error, limit time.Duration) outcome {
	var errno syscall.Errno
	switch {
	case isTimeout(err):
		return failed(timedOut(limit))
	case errors.As(err, &errno) && starving(errno):
		return skipped(err)
	case errors.As(err, &errno):
		return failed(failure(errno, limit))
	}
	return failed(err.Error())
}

// stream is a TCP connection of a check, waited for by the runtime's poller. It
// is a net.Conn for the sake of TLS, without the costs of package net's dialer:
// a goroutine and a context for each connection.
type stream struct {
	*socket
	to netip.AddrPort
}

// dial connects. On failure the outcome says what that means for the check.
func (p *Prober) dial(c *Conn) (*stream, *outcome) {
	open, o := c.open(p.stopped, unix.SOCK_STREAM, unix.IPPROTO_TCP)
	if o != nil {
		return nil, o
	}
	s := &stream{open, c.To}
	if err := s.connected(); err != nil {
		s.end()
		return nil, new(broken(err, c.Timeout))
	}
	return s, nil
}

func (s *stream) connected() error {
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	var errno syscall.Errno
	err = raw.Write(func(fd uintptr) bool {
		polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		if n, err := unix.Poll(polled, 0); n == 0 || err != nil {
			return false
		}
		errno = notMade(int(fd))
		return true
	})
	if err == nil && errno != 0 {
		return errno
	}
	return err
}

// LocalAddr is part of net.Conn; nobody asks.
func (s *stream) LocalAddr() net.Addr { return &net.TCPAddr{} }

func (s *stream) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(s.to) }

// setDeadline sets the deadline of a check's connection, which expires at once if the prober is
// closing.
func (p *Prober) setDeadline(conn net.Conn, t time.Time) {
	conn.SetDeadline(t)
	if p.stopped.Err() != nil {
		conn.SetDeadline(time.Unix(1, 0))
	}
}

// reserve is how many file descriptors the checks leave for scripts, mail and the API, even with
// thousands of hanging targets.
const reserve = 64

// allowed is the number of descriptors that checks may bring the process to. It
// is learnt again where it is reached.
var allowed atomic.Int64

// newSocket makes a socket that does not block.
func newSocket(fam, kind, proto int) (int, error) {
	fd, err := unix.Socket(fam, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, proto)
	if err != nil {
		allowed.Store(0)
		return -1, err
	}
	if int64(fd) < allowed.Load() {
		return fd, nil
	}
	limit := unix.Rlimit{Cur: math.MaxInt32} // if it is not told
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	most := int64(min(limit.Cur, math.MaxInt32))
	most -= min(reserve, most/4)
	allowed.Store(most)
	if int64(fd) < most {
		return fd, nil
	}
	unix.Close(fd)
	return -1, unix.EMFILE
}

func sockaddr(ap netip.AddrPort) unix.Sockaddr {
	addr := ap.Addr().Unmap()
	if addr.Is4() {
		return &unix.SockaddrInet4{Port: int(ap.Port()), Addr: addr.As4()}
	}
	return &unix.SockaddrInet6{Port: int(ap.Port()), Addr: addr.As16(), ZoneId: zoneID(addr.Zone())}
}

func family(addr netip.Addr) int {
	if addr.Unmap().Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func zoneID(zone string) uint32 {
	if zone == "" {
		return 0
	}
	if ifi, err := net.InterfaceByName(zone); err == nil {
		return uint32(ifi.Index)
	}
	n, err := strconv.ParseUint(zone, 10, 32)
	if err != nil {
		return 0 // the kernel says that the address cannot be reached
	}
	return uint32(n)
}

// apply sets mark, interface and source of a socket, in keepalived's order.
func (v *Via) apply(fd int, fam int) error {
	if v == nil {
		return nil
	}
	if v.Mark != 0 {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, int(v.Mark)); err != nil {
			return fmt.Errorf("setting fwmark %d: %w", v.Mark, err)
		}
	}
	if v.Interface != "" {
		if err := unix.BindToDevice(fd, v.Interface); err != nil {
			return fmt.Errorf("binding to interface %s: %w", v.Interface, err)
		}
	}
	return v.bind(fd, fam)
}

func (v *Via) bind(fd int, fam int) error {
	source := v.Source
	if !source.Addr().IsValid() {
		if source.Port() == 0 {
			return nil
		}
		source = netip.AddrPortFrom(anyAddr(fam), source.Port())
	}
	if source.Port() == 0 {
		// The port is chosen by connect, which can use one for many targets. A
		// kernel that does not know the option chooses it now.
		_ = unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	} else {
		// The last connection from this port may linger in TIME_WAIT.
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			return fmt.Errorf("sharing port %d: %w", source.Port(), err)
		}
	}
	if err := unix.Bind(fd, sockaddr(source)); err != nil {
		return fmt.Errorf("binding to %s: %w", source, err)
	}
	return nil
}

// lost reports whether the source address is missing from this host. With
// net.ipv4.ip_nonlocal_bind, bind would still succeed. The test relies on the kernel using a local
// address as the source for itself.
func (v *Via) lost() bool {
	if v == nil || !v.Source.Addr().IsValid() {
		return false
	}
	return !isLocal(v.Source.Addr(), "") && (v.Interface == "" || !isLocal(v.Source.Addr(), v.Interface))
}

func isLocal(addr netip.Addr, device string) bool {
	fd, err := unix.Socket(family(addr), unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if device != "" && unix.BindToDevice(fd, device) != nil {
		return false
	}
	if unix.Connect(fd, sockaddr(netip.AddrPortFrom(addr, 9))) != nil {
		return false
	}
	own, err := unix.Getsockname(fd)
	if err != nil {
		return false
	}
	switch own := own.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrFrom4(own.Addr) == addr.Unmap()
	case *unix.SockaddrInet6:
		return netip.AddrFrom16(own.Addr) == addr.WithZone("")
	}
	return false
}

func anyAddr(fam int) netip.Addr {
	if fam == unix.AF_INET {
		return netip.IPv4Unspecified()
	}
	return netip.IPv6Unspecified()
}
