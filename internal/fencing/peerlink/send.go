package peerlink

import (
	"errors"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
)

// The functions that send take the extra port to use, or 0 for the link's own. They fail if the peer is nil,
// or if no path has accepted the datagram.

// Send sends a message that has only a tag and a nonce.
func (l *Link[S]) Send(p *Peer[S], port uint16, t wire.Type, tag wire.Tag, nonce uint64) error {
	l.out.Type, l.out.Tag = t, tag
	l.out.Nonce = nonce
	return l.sendTo(p, port)
}

// SendAdvert sends the short form of an advert.
func (l *Link[S]) SendAdvert(p *Peer[S], port uint16, tag wire.Tag, advert wire.Advert) error {
	l.out.Advert = advert
	return l.Send(p, port, wire.TypeAdvert, tag, 0)
}

// SendPacket sends a whole VRRP message.
func (l *Link[S]) SendPacket(p *Peer[S], port uint16, tag wire.Tag, pdu wire.Packet) error {
	l.out.Packet = pdu
	return l.Send(p, port, wire.TypePacket, tag, 0)
}

// SendQuery asks about the holder about, or about none if that is zero.
func (l *Link[S]) SendQuery(p *Peer[S], port uint16, tag wire.Tag, nonce uint64, about veto.NodeID) error {
	l.out.About = about
	return l.Send(p, port, wire.TypeQuery, tag, nonce)
}

// SendAnswer answers a query.
func (l *Link[S]) SendAnswer(p *Peer[S], port uint16, tag wire.Tag, answer veto.Answer) error {
	l.out.Answer = answer
	return l.Send(p, port, wire.TypeAnswer, tag, answer.Nonce)
}

// SendSeen reports the result of a probe.
func (l *Link[S]) SendSeen(p *Peer[S], port uint16, tag wire.Tag, nonce uint64, seen wire.Seen) error {
	l.out.Seen = seen
	return l.Send(p, port, wire.TypeVerified, tag, nonce)
}

// SendRequest sends a lease request.
func (l *Link[S]) SendRequest(p *Peer[S], request *lease.Request) error {
	l.out.Type, l.out.Request = wire.TypeRequest, *request
	return l.sendTo(p, 0)
}

// SendPromise answers a lease request.
func (l *Link[S]) SendPromise(p *Peer[S], promise *lease.Answer) error {
	l.out.Type, l.out.Promise = wire.TypePromise, *promise
	return l.sendTo(p, 0)
}

// path returns the socket for a peer's n-th address: that of the n-th bind address, or else any of
// the same family, or nil.
func (l *Link[S]) path(n int, to netip.Addr, extra uint16) *udpPath {
	var found *udpPath
	for _, p := range l.paths {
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

// sendTo seals l.out once, and sends it to the peer on every path, using the extra port unless
// that is 0. It fails only if no bind address has accepted the datagram.
func (l *Link[S]) sendTo(p *Peer[S], extra uint16) error {
	if p == nil {
		return errNoMember
	}
	l.out.Sent = uint64(l.loop.Now())
	b, err := p.sealer.Append(l.tx[:0], &l.out)
	if err != nil {
		return err
	}
	l.sealed = b
	err = errNoPath
	for n, to := range p.Addrs {
		path := l.path(n, to.Addr(), extra)
		if path == nil {
			continue
		}
		if extra != 0 {
			to = netip.AddrPortFrom(to.Addr(), extra)
		}
		if failed := l.write(path, to); failed == nil || err != nil {
			err = failed
		}
	}
	if extra == 0 && l.isCopiedToLANs(l.out.Type) {
		l.writeToLANs(p)
	}
	return err
}

// write sends l.sealed on one path.
func (l *Link[S]) write(path *udpPath, to netip.AddrPort) error {
	if m := l.loop.Machine(); m != nil {
		return m.SendUDP(path.fd, l.sealed, to)
	}
	size := l.sockaddr(to)
	_, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(path.fd), uintptr(unsafe.Pointer(&l.sealed[0])), uintptr(len(l.sealed)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, uintptr(unsafe.Pointer(&l.to)), size)
	if errno != 0 {
		return errno
	}
	return nil
}

func (l *Link[S]) sockaddr(a netip.AddrPort) uintptr {
	port := a.Port()<<8 | a.Port()>>8
	if a.Addr().Is4() {
		sa := (*unix.RawSockaddrInet4)(unsafe.Pointer(&l.to))
		*sa = unix.RawSockaddrInet4{Family: unix.AF_INET, Port: port, Addr: a.Addr().As4()}
		return unix.SizeofSockaddrInet4
	}
	l.to = unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: port, Addr: a.Addr().As16()}
	if a.Addr().Zone() != "" {
		l.to.Scope_id = uint32(l.links[a.Addr().Zone()].Index)
	}
	return unix.SizeofSockaddrInet6
}
