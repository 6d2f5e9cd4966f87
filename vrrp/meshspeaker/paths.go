package meshspeaker

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/reasoncode"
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
	// lan is set for a socket on the LAN of instances, which is no bind address and carries only leases.
	lan bool
	// dev is the physical port of such a socket, and heardAt when a member was last heard on it.
	dev     string
	heardAt vrrp.Instant
}

// pathState says when a peer was last heard on one path, and whether the path was reported as down.
type pathState struct {
	at     vrrp.Instant
	silent bool
}

// openPaths opens a socket on every bind address. One that works is enough; other errors are
// logged.
func (s *Speaker) openPaths(pl *peerLink) error {
	var errs []error
	for n, bind := range pl.Binds {
		if err := s.listen(pl, &pl.paths, &udpPath{bind: n, addr: bind}); err != nil {
			errs = append(errs, err)
		}
	}
	if len(pl.paths) == 0 {
		return errors.Join(append(errs, errNoBind)...)
	}
	for _, err := range errs {
		s.log.Error("cannot open one path of the peer link", "err", err)
	}
	return nil
}

var errNoBind = errors.New("the peer link has no address to listen on")

func (s *Speaker) listen(pl *peerLink, list *[]*udpPath, p *udpPath) (err error) {
	if p.fd, err = s.bindUDP(p.addr); err != nil {
		return err
	}
	*list = append(*list, p)
	s.loop.Watch(p.fd, func() {
		s.receivePath(pl, p)
		s.Settle(s.loop.Now())
	})
	return nil
}

// closePaths closes the paths that are not wanted, and returns the others.
func (s *Speaker) closePaths(list []*udpPath, wanted func(*udpPath) bool) []*udpPath {
	return slices.DeleteFunc(list, func(p *udpPath) bool {
		if wanted(p) {
			return false
		}
		s.loop.CloseSocket(p.fd)
		return true
	})
}

// udpBuffer in bytes holds about two thousand datagrams; each costs more than its length.
const udpBuffer = 1 << 20

func (s *Speaker) bindUDP(bind netip.AddrPort) (int, error) {
	if m := s.loop.Machine(); m != nil {
		return m.OpenUDP(bind)
	}
	family := unix.AF_INET
	var sa unix.Sockaddr = &unix.SockaddrInet4{Port: int(bind.Port())}
	if bind.Addr().Is4() {
		sa.(*unix.SockaddrInet4).Addr = bind.Addr().As4()
	} else {
		family = unix.AF_INET6
		sa = &unix.SockaddrInet6{Port: int(bind.Port()), Addr: bind.Addr().As16(), ZoneId: uint32(s.links[bind.Addr().Zone()].Index)}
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

// serveExtraPorts opens the ports that instances ask for and closes the others.
func (s *Speaker) serveExtraPorts() {
	pl := s.peerLink
	if pl == nil {
		return
	}
	var wanted []uint16
	for _, in := range s.instances {
		if in == nil || !in.settings.UDP || in.Config.Key.FaultOnly != "" {
			continue
		}
		if port := in.settings.UDPPort; port != 0 && !slices.Contains(wanted, port) {
			wanted = append(wanted, port)
		}
	}
	pl.paths = s.closePaths(pl.paths, func(p *udpPath) bool { return p.extra == 0 || slices.Contains(wanted, p.extra) })
	for _, port := range wanted {
		if pl.serves(port) {
			continue
		}
		for n, bind := range pl.Binds {
			at := netip.AddrPortFrom(bind.Addr(), port)
			if err := s.listen(pl, &pl.paths, &udpPath{bind: n, addr: at, extra: port}); err != nil {
				s.log.Error("cannot open the port for advert_transport udp", "port", port, "err", err)
			}
		}
	}
}

// serves reports whether a socket is open on an extra port, or on the link's own port for 0.
func (pl *peerLink) serves(extra uint16) bool {
	return slices.ContainsFunc(pl.paths, func(p *udpPath) bool { return p.extra == extra })
}

// path returns the socket for a peer's n-th address: that of the n-th bind address, or else any of
// the same family, or nil.
func (pl *peerLink) path(n int, to netip.Addr, extra uint16) *udpPath {
	var found *udpPath
	for _, p := range pl.paths {
		if p.extra != extra || p.addr.Addr().Is4() != to.Is4() {
			continue
		}
		if p.bind == n {
			return p
		}
		if found == nil {
			found = p
		}
	}
	return found
}

var errNoPath = errors.New("no node of the cluster is reachable by UDP")

// sendTo seals pl.out once, and sends it to the peer on every path, using the extra port unless
// that is 0. It fails only if no path has accepted the datagram.
func (pl *peerLink) sendTo(p *peer, extra uint16) error {
	pl.out.Sent = uint64(pl.loop.Now())
	b, err := p.sealer.Append(pl.tx[:0], &pl.out)
	if err != nil {
		return err
	}
	pl.sealed = b
	err = errNoPath
	for n, to := range p.Addrs {
		path := pl.path(n, to.Addr(), extra)
		if path == nil {
			continue
		}
		if extra != 0 {
			to = netip.AddrPortFrom(to.Addr(), extra)
		}
		if failed := pl.send(path, to); failed == nil || err != nil {
			err = failed
		}
	}
	return err
}

// send sends pl.sealed on one path.
func (pl *peerLink) send(path *udpPath, to netip.AddrPort) error {
	if m := pl.loop.Machine(); m != nil {
		return m.SendUDP(path.fd, pl.sealed, to)
	}
	size := pl.sockaddr(to)
	_, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(path.fd), uintptr(unsafe.Pointer(&pl.sealed[0])), uintptr(len(pl.sealed)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, uintptr(unsafe.Pointer(&pl.to)), size)
	if errno != 0 {
		return errno
	}
	return nil
}

func (pl *peerLink) sockaddr(a netip.AddrPort) uintptr {
	port := a.Port()<<8 | a.Port()>>8
	if a.Addr().Is4() {
		sa := (*unix.RawSockaddrInet4)(unsafe.Pointer(&pl.to))
		*sa = unix.RawSockaddrInet4{Family: unix.AF_INET, Port: port, Addr: a.Addr().As4()}
		return unix.SizeofSockaddrInet4
	}
	pl.to = unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: port, Addr: a.Addr().As16()}
	if a.Addr().Zone() != "" {
		pl.to.Scope_id = uint32(pl.links[a.Addr().Zone()].Index)
	}
	return unix.SizeofSockaddrInet6
}

// pathSilence is how long one path may be silent while the other works before an alarm is raised.
const pathSilence = 10 * time.Second

// twoPaths reports whether both ends have two addresses, so that each datagram arrives twice.
func (p *peer) twoPaths(pl *peerLink) bool { return len(pl.Binds) > 1 && len(p.Addrs) > 1 }

// watchPaths records a datagram on a bind address, and reports when one of two paths fails or
// recovers.
func (s *Speaker) watchPaths(now vrrp.Instant, pl *peerLink, p *peer, path *udpPath) {
	on := &p.paths[path.bind]
	on.at = now
	if on.silent {
		on.silent = false
		s.host.Event(reasoncode.PathRestored, vrrp.InstanceID(-1), fmt.Sprintf("the path from %s to %s works again", p.Name, path.addr.Addr()))
	}
	if !p.twoPaths(pl) {
		return
	}
	other := &p.paths[1-path.bind]
	if other.at == 0 {
		other.at = now // start its timeout with the first datagram on either path
	}
	if now.Sub(other.at) > pathSilence && !other.silent {
		other.silent = true
		s.host.Event(reasoncode.PathDown, vrrp.InstanceID(-1), fmt.Sprintf("one of two paths is down: datagrams from %s do not arrive at %s, only at %s",
			p.Name, pl.Binds[1-path.bind].Addr(), path.addr.Addr()))
	}
}

// PathStatus says when a member was last heard at one of this node's bind addresses.
type PathStatus struct {
	Name  string // of the member
	Local netip.Addr
	At    vrrp.Instant // 0: never
}

// Paths returns the status of each path to each member.
func (s *Speaker) Paths() (out []PathStatus) {
	pl := s.peerLink
	if pl == nil {
		return nil
	}
	for _, p := range pl.all {
		for n, bind := range pl.Binds {
			out = append(out, PathStatus{Name: p.Name, Local: bind.Addr(), At: p.paths[n].at})
		}
	}
	return out
}

func (s *Speaker) receiveDatagrams() {
	pl := s.peerLink
	if pl == nil {
		return
	}
	for _, path := range pl.paths {
		s.receivePath(pl, path)
	}
	for _, path := range pl.lans {
		s.receivePath(pl, path)
	}
}

// maxBurst bounds the datagrams that are read from a path in one turn, so that a flood cannot stall
// the loop. It exceeds what the socket's buffer holds, so that no timer overtakes a queued
// datagram.
const maxBurst = 4096

func (s *Speaker) receivePath(pl *peerLink, path *udpPath) {
	s.BeginBatch()
	for n := 0; n < maxBurst && pl == s.peerLink && s.receiveOne(pl, path); n++ {
	}
}

// receiveOne reads one datagram, and returns false if none was queued.
func (s *Speaker) receiveOne(pl *peerLink, path *udpPath) bool {
	if m := s.loop.Machine(); m != nil {
		p, ok := m.Receive(path.fd)
		if ok {
			s.handleDatagram(pl, path, p.Bytes)
		}
		return ok
	}
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(path.fd), uintptr(unsafe.Pointer(&pl.rx[0])), uintptr(len(pl.rx)),
		unix.MSG_DONTWAIT, 0, 0)
	switch errno {
	case 0:
		s.handleDatagram(pl, path, pl.rx[:n])
	case unix.EINTR, unix.ECONNREFUSED:
		// ECONNREFUSED is the ICMP error for an earlier datagram to a closed port.
	default:
		return false
	}
	return true
}
