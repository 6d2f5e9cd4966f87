package peerlink

import (
	"errors"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Receive reads the datagrams that are queued on any socket.
func (l *Link[S]) Receive() {
	for _, path := range l.paths {
		l.receivePath(path)
	}
	for _, path := range l.lans {
		l.receivePath(path)
	}
}

// maxBurst bounds the datagrams that are read from a path in one turn, so that a flood cannot stall
// the loop. It exceeds what the socket's buffer holds, so that no timer overtakes a queued
// datagram.
const maxBurst = 4096

func (l *Link[S]) receivePath(path *udpPath) {
	l.handler.BeginBatch()
	for n := 0; n < maxBurst && !path.closed && l.receiveOne(path); n++ {
	}
}

// receiveOne reads one datagram, and returns false if none was queued.
func (l *Link[S]) receiveOne(path *udpPath) bool {
	if m := l.loop.Machine(); m != nil {
		p, ok := m.Receive(path.fd)
		if ok {
			l.handleDatagram(path, p.Bytes)
		}
		return ok
	}
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(path.fd), uintptr(unsafe.Pointer(&l.rx[0])), uintptr(len(l.rx)),
		unix.MSG_DONTWAIT, 0, 0)
	switch errno {
	case 0:
		l.handleDatagram(path, l.rx[:n])
	case unix.EINTR, unix.ECONNREFUSED:
		// ECONNREFUSED is the ICMP error for an earlier datagram to a closed port.
	default:
		return false
	}
	return true
}

// maxCopyDelay is how long after a peer's last new datagram a duplicate still shows that its path works.
// A later one may be a replay by any host, and must not make a dead peer look alive.
const maxCopyDelay = 5 * time.Second

// handleDatagram authenticates one datagram, and passes it to the Handler.
func (l *Link[S]) handleDatagram(path *udpPath, b []byte) {
	sender, ok := wire.Peek(b)
	if !ok {
		l.rejected.count(l.loop.Now(), wire.ErrFormat)
		return
	}
	p := l.peerByPrefix(sender)
	if p == nil {
		l.rejected.count(l.loop.Now(), errNoMember) // or gossip has not introduced it yet
		return
	}
	now := l.loop.Now()
	err := p.sealer.Open(b, &l.msg)
	if errors.Is(err, wire.ErrBrief) {
		return // this process has just started, and will soon get the full header
	}
	if err == nil {
		p.openedAt = now
	}
	mayBeCopy := errors.Is(err, wire.ErrReplay) && now.Sub(p.openedAt) <= maxCopyDelay
	if err == nil || mayBeCopy {
		l.notePath(now, p, path)
	}
	if err != nil {
		if errors.Is(err, wire.ErrReplay) && (l.hasTwoPaths(p) || p.ListensOnLAN) {
			return // a duplicate that took the other path
		}
		if l.unopened == 0 || (errors.Is(err, wire.ErrMAC) && now.Sub(l.unopenedLoggedAt) >= time.Minute) {
			l.unopenedLoggedAt = now
			l.log.Warn("dropped a datagram on the peer link", "node", p.Name, "err", err, "count", l.unopened+1)
		}
		l.unopened++
		l.rejected.count(l.loop.Now(), err)
		return
	}
	p.LastSent = vrrp.Instant(l.msg.Sent)
	l.handler.Handle(now, p, &l.msg, path.extra)
}

// notePath records the path on which a peer's datagram has arrived.
func (l *Link[S]) notePath(now vrrp.Instant, p *Peer[S], path *udpPath) {
	l.handler.Heard(now, p)
	for n := range p.lanMonitors {
		if e := &p.lanMonitors[n]; e.at == path.addr.Addr() {
			if isLossy := e.copyArrived(now); isLossy {
				l.handler.LANIsLossy(now, e.at)
			}
		}
	}
	if path.lan {
		p.ListensOnLAN = true
		l.lanSilence = lanSilence{}
		if now.Sub(path.heardAt) > timing.QuickDuration/2 {
			l.handler.LANResumed(now, path.dev, path.heardAt)
		}
		path.heardAt, path.heardFrom[p.Node] = now, now
		return // this is no evidence that the mesh network works
	}
	if wasIsolated := l.pings.heard(now); wasIsolated {
		l.handler.IsolationEnded(now)
	}
	l.watchPaths(now, p, path)
}
