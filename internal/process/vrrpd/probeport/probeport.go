// Package probeport answers the probes of load balancers on a TCP port: HTTP and plain
// connections alike. It stands in the loop that sends adverts, so that it lives and dies
// with whoever holds the address:
//
//	loop ──▶ Port.serve ──▶ a set of its own (epoll) ──▶ listener, connections
//
// The loop sees one descriptor, however many connections there are. A turn of it serves few of
// them, allocates nothing and never waits, and a flood finds the rest of the loop as it was.
package probeport

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// Loop watches descriptors.
type Loop interface {
	Watch(fd int, fn func())
	Unwatch(fd int)
}

const (
	// most is how many connections there are at a time. A new one takes the place of the oldest:
	// whoever keeps one open is no probe.
	most = 64
	// turn is how many events a turn of the loop serves.
	turn = 16
	// longest is the longest request.
	longest = 8 << 10
	backlog = 128
	// rest is how long nobody is accepted after the process or the system had no descriptor left:
	// who waits would keep the loop busy.
	rest = 100 * time.Millisecond
)

// What else is in the set beside connections, in the place of their numbers.
const (
	ofListener = -1
	ofTimer    = -2
)

// Port is open from Open to Close.
type Port struct {
	loop          Loop
	set, listener int
	timer         int // ends a rest
	connections   [most]connection
	next          int // the oldest
	events        [turn]unix.EpollEvent
	event         unix.EpollEvent
	until         unix.ItimerSpec // of the timer
	piece         [1 << 10]byte
}

// connection is one of a client.
type connection struct {
	fd    int // 0: none
	got   int
	begin [8]byte // of the request
	lines int     // ends of lines in a row: the second ends the request
}

// Open listens at an address, which need not be on this host yet. With [::] the port is
// that of IPv4 too.
func Open(loop Loop, at netip.AddrPort) (p *Port, err error) {
	listener, err := bind(at)
	if err != nil {
		return nil, err
	}
	return Adopt(loop, at, listener)
}

// Listener returns the listening socket, for a successor.
func (p *Port) Listener() int { return p.listener }

// Adopt serves a socket that is bound to at, and may be listening already. It closes the socket if
// it fails.
func Adopt(loop Loop, at netip.AddrPort, listener int) (p *Port, err error) {
	p = &Port{loop: loop, set: -1, listener: listener, timer: -1}
	defer func() {
		if err != nil {
			p.release()
			p = nil
		}
	}()
	if err = unix.Listen(p.listener, backlog); err != nil {
		return p, failure(at, err)
	}
	if p.set, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return p, fmt.Errorf("creating an epoll set for port %d: %w", at.Port(), err)
	}
	if p.timer, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK); err != nil {
		return p, fmt.Errorf("creating a timer for port %d: %w", at.Port(), err)
	}
	if err = errors.Join(p.watch(p.listener, ofListener), p.watch(p.timer, ofTimer)); err != nil {
		return p, fmt.Errorf("watching port %d: %w", at.Port(), err)
	}
	loop.Watch(p.set, p.serve)
	return p, nil
}

// Free says why a port could not be opened now. Nobody can connect to it meanwhile.
func Free(at netip.AddrPort) error {
	fd, err := bind(at)
	if err == nil {
		unix.Close(fd)
	}
	return err
}

func failure(at netip.AddrPort, err error) error {
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("listening at %s: %w: ss -ltnp shows by whom", at, err)
	}
	return fmt.Errorf("listening at %s: %w", at, err)
}

func bind(at netip.AddrPort) (fd int, err error) {
	family, address, ip := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: int(at.Port()), Addr: at.Addr().As16()}), at.Addr().Unmap()
	if ip.Is4() {
		family, address = unix.AF_INET, &unix.SockaddrInet4{Port: int(at.Port()), Addr: ip.As4()}
	}
	fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("creating a socket: %w", err)
	}
	err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	if family == unix.AF_INET6 {
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0), unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_FREEBIND, 1))
	} else {
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1))
	}
	if err == nil {
		err = unix.Bind(fd, address)
	}
	if err != nil {
		unix.Close(fd)
		return -1, failure(at, err)
	}
	return fd, nil
}

// watch puts a descriptor into the set, with the number of its connection.
func (p *Port) watch(fd, number int) error {
	p.event = unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(number)}
	return unix.EpollCtl(p.set, unix.EPOLL_CTL_ADD, fd, &p.event)
}

// Close refuses connections from now on, and ends those that there are.
func (p *Port) Close() {
	p.loop.Unwatch(p.set)
	p.release()
}

func (p *Port) release() {
	for n := range p.connections {
		p.end(&p.connections[n])
	}
	for _, fd := range []int{p.listener, p.timer, p.set} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}

func (p *Port) end(c *connection) {
	if c.fd != 0 {
		unix.Close(c.fd) // and out of the set
	}
	*c = connection{}
}

// serve is a turn. What it leaves is still ready in the next one.
func (p *Port) serve() {
	n, err := unix.EpollWait(p.set, p.events[:], 0)
	if err != nil {
		return // interrupted: the loop asks again
	}
	for _, ev := range p.events[:n] {
		switch ev.Fd {
		case ofListener:
			p.accept()
		case ofTimer:
			p.listens(true)
		default:
			if c := &p.connections[ev.Fd]; c.fd != 0 {
				p.read(c)
			}
		}
	}
}

// accept takes one connection. Who it is from does not matter.
func (p *Port) accept() {
	fd, _, errno := unix.Syscall6(unix.SYS_ACCEPT4, uintptr(p.listener), 0, 0, unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0, 0)
	if errno == unix.EAGAIN || errno == unix.ECONNABORTED || errno == unix.EINTR {
		return // it has gone
	}
	c := &p.connections[p.next]
	p.end(c)
	if errno != 0 {
		p.next = (p.next + 1) % most // no descriptor was left: one is now, if any was ours
		p.listens(false)
		return
	}
	if err := p.watch(int(fd), p.next); err != nil {
		unix.Close(int(fd))
		return
	}
	c.fd = int(fd)
	p.next = (p.next + 1) % most
}

// listens begins a rest, or ends it. The timer is set until it is told otherwise, so that it is
// read nowhere.
func (p *Port) listens(on bool) {
	p.event = unix.EpollEvent{Fd: ofListener}
	p.until = unix.ItimerSpec{Value: unix.NsecToTimespec(int64(rest))}
	if on {
		p.event.Events, p.until = unix.EPOLLIN, unix.ItimerSpec{}
	}
	// Neither takes a descriptor, and both are there: nothing else can fail.
	_ = unix.TimerfdSettime(p.timer, 0, &p.until, nil)
	_ = unix.EpollCtl(p.set, unix.EPOLL_CTL_MOD, p.listener, &p.event)
}

// read takes what a client has sent, and answers where that is a whole request.
func (p *Port) read(c *connection) {
	n, err := unix.Read(c.fd, p.piece[:])
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		return
	}
	if err != nil || n <= 0 || c.got+n > longest {
		p.end(c) // a plain probe ends so
		return
	}
	if c.got < len(c.begin) {
		copy(c.begin[c.got:], p.piece[:n])
	}
	c.got += n
	for _, b := range p.piece[:n] {
		switch b {
		case '\n':
			c.lines++
		case '\r':
		default:
			c.lines = 0
		}
		if c.lines == 2 {
			// A few bytes go into the socket's buffer as a whole.
			_, _ = unix.Write(c.fd, answer(c.begin[:]))
			p.end(c)
			return
		}
	}
}

// Answers end the connection.
var (
	withBody = []byte("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 3\r\nConnection: close\r\n\r\nok\n")
	headOnly = withBody[:len(withBody)-len("ok\n")]
	options  = []byte("HTTP/1.1 200 OK\r\nAllow: GET, HEAD, OPTIONS\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
	refusal  = []byte("HTTP/1.1 405 Method Not Allowed\r\nAllow: GET, HEAD, OPTIONS\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")

	get, head, ask = []byte("GET "), []byte("HEAD "), []byte("OPTIONS ")
)

func answer(begin []byte) []byte {
	switch {
	case bytes.HasPrefix(begin, get):
		return withBody
	case bytes.HasPrefix(begin, head):
		return headOnly
	case bytes.HasPrefix(begin, ask):
		return options
	}
	return refusal
}
