package peerlink

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

// maxPaths is how many bind addresses a node may have.
const maxPaths = 2

// udpPath is one socket of the peer link.
type udpPath struct {
	fd   int
	addr netip.AddrPort
	// bind is the index of its address in Binds.
	bind int
	// extra is the port that an instance has asked for (advert_transport udp PORT), or 0 for the
	// link's own port.
	extra uint16
	// lan is set for a socket on the LAN of instances, which is no bind address.
	lan bool
	// dev is the physical port of such a socket, and heardAt when a member was last heard on it.
	dev     string
	heardAt vrrp.Instant
	// heardFrom has that time for each member.
	heardFrom map[lease.NodeID]vrrp.Instant
	closed    bool
}

// openPaths opens a socket on every bind address. One that works is enough; other errors are
// logged.
func (l *Link[S]) openPaths() error {
	var errs []error
	for n, bind := range l.Binds {
		if err := l.listen(&l.paths, &udpPath{bind: n, addr: bind}); err != nil {
			errs = append(errs, err)
		}
	}
	if len(l.paths) == 0 {
		return errors.Join(append(errs, errNoBind)...)
	}
	for _, err := range errs {
		l.log.Error("cannot open one path of the peer link", "err", err)
	}
	return nil
}

var errNoBind = errors.New("the peer link has no address to listen on")

func (l *Link[S]) listen(list *[]*udpPath, p *udpPath) (err error) {
	if p.fd, err = l.bindUDP(p.addr); err != nil {
		return err
	}
	*list = append(*list, p)
	l.loop.Watch(p.fd, func() {
		l.receivePath(p)
		l.handler.Settle(l.loop.Now())
	})
	return nil
}

// closePaths closes the paths that are not wanted, and returns the others.
func (l *Link[S]) closePaths(list []*udpPath, wanted func(*udpPath) bool) []*udpPath {
	return slices.DeleteFunc(list, func(p *udpPath) bool {
		if wanted(p) {
			return false
		}
		l.loop.CloseSocket(p.fd)
		p.closed = true
		return true
	})
}

// udpBuffer in bytes holds about two thousand datagrams; each costs more than its length.
const udpBuffer = 1 << 20

func (l *Link[S]) bindUDP(bind netip.AddrPort) (int, error) {
	if m := l.loop.Machine(); m != nil {
		return m.OpenUDP(bind)
	}
	family := unix.AF_INET
	var sa unix.Sockaddr = &unix.SockaddrInet4{Port: int(bind.Port())}
	if bind.Addr().Is4() {
		sa.(*unix.SockaddrInet4).Addr = bind.Addr().As4()
	} else {
		family = unix.AF_INET6
		sa = &unix.SockaddrInet6{Port: int(bind.Port()), Addr: bind.Addr().As16(), ZoneId: uint32(l.links[bind.Addr().Zone()].Index)}
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("opening the peer link: %w", err)
	}
	// Mark the datagrams as network control (CS6), like the adverts on the LAN.
	if family == unix.AF_INET {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS, 0xc0)
	} else {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_TCLASS, 0xc0)
	}
	// The adverts of a thousand instances arrive at once, and the default buffer holds a few
	// hundred.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, udpBuffer)
	if err := unix.Bind(fd, sa); err != nil {
		_ = unix.Close(fd)
		if errors.Is(err, unix.EADDRINUSE) {
			return 0, fmt.Errorf("UDP %s is in use by another program (the peer link takes mesh.conf's port + 1): %w", bind, err)
		}
		return 0, fmt.Errorf("binding the peer link to UDP %s: %w", bind, err)
	}
	return fd, nil
}

// ServePorts opens the extra ports that instances ask for, and closes the others.
func (l *Link[S]) ServePorts(wanted []uint16) {
	if !l.IsOpen() {
		return
	}
	l.paths = l.closePaths(l.paths, func(p *udpPath) bool { return p.extra == 0 || slices.Contains(wanted, p.extra) })
	for _, port := range wanted {
		if l.Serves(port) {
			continue
		}
		for n, bind := range l.Binds {
			at := netip.AddrPortFrom(bind.Addr(), port)
			if err := l.listen(&l.paths, &udpPath{bind: n, addr: at, extra: port}); err != nil {
				l.log.Error("cannot open the port for advert_transport udp", "port", port, "err", err)
			}
		}
	}
}

// Serves reports whether a socket is open on an extra port, or on the link's own port for 0.
func (l *Link[S]) Serves(extra uint16) bool {
	return slices.ContainsFunc(l.paths, func(p *udpPath) bool { return p.extra == extra })
}
