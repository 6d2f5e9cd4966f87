package probe

import (
	"encoding/binary"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// Servers count a connection without a request as an error, and HAProxy also as a 4xx. A check can
// stay unseen by resetting its connection before the last step of the handshake, as HAProxy's own
// checks do. But only connections that wait in the accept queue reveal a service that hangs. So a
// tcp:// check stays unseen only at a local service whose queue is empty, and too long for checks to
// fill it soon.
const (
	minLongQueue = 1024
	// queueInterval is how often the queue is inspected.
	queueInterval = 5 * time.Second
	// seedInterval is how often one connection is completed anyway. If it stays in the queue, the
	// following checks join it, so a hang is also found without clients.
	seedInterval = 10 * time.Minute
)

// stealth decides which checks of one Endpoint stay unseen.
type stealth struct {
	to        netip.AddrPort
	inspected time.Time // zero if the next check has to inspect
	seeded    time.Time
	isLong    bool // at the last inspection
	backedUp  int  // consecutive inspections that found waiting connections
}

// isUnseen reports whether the next connection should be reset before the service accepts it.
func (s *stealth) isUnseen(to netip.AddrPort, now time.Time) bool {
	if to != s.to {
		*s = stealth{to: to, seeded: now}
	}
	if now.Sub(s.inspected) >= queueInterval {
		var hasWaiting bool
		s.isLong, hasWaiting = inspectQueue(to)
		s.inspected = now
		s.backedUp++
		if !hasWaiting {
			s.backedUp = 0
		}
	}
	if now.Sub(s.seeded) >= seedInterval {
		s.seeded = now
		return false
	}
	return s.isLong && s.backedUp < 2 // a busy service has a waiting connection now and then
}

// inspectQueue describes the accept queue of the local service at an address. isLong is false if
// there is none.
func inspectQueue(to netip.AddrPort) (isLong, hasWaiting bool) {
	addr := to.Addr().Unmap()
	if !addr.IsLoopback() && !isLocal(addr, "") {
		return false, false
	}
	hasShort := false
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		dumpPort(family, to.Port(), 1<<unix.BPF_TCP_LISTEN, func(m []byte) (more bool) {
			if local := diagAddr(m, diagLocal); local.IsUnspecified() || local == addr.WithZone("") {
				backlog := binary.NativeEndian.Uint32(m[diagBacklog:])
				isLong, hasShort = true, hasShort || backlog < minLongQueue
				hasWaiting = hasWaiting || binary.NativeEndian.Uint32(m[diagQueued:]) > 0
			}
			return true
		})
	}
	return isLong && !hasShort, hasWaiting
}
