package probe

import (
	"encoding/binary"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// Servers log a connection without a request as an error, and HAProxy also counts it as a 4xx. A check
// can stay unseen by resetting its connection before the last step of the handshake, as HAProxy's own
// checks do. But only connections that wait in the accept queue reveal a service that hangs. So a
// tcp:// check stays unseen only at a local service whose queue drains.
const (
	// maxAdminQueue is the longest accept queue at which every connection is completed. An admin port
	// has such a queue so that checks fill it within seconds, and no clients that would reveal a hang.
	maxAdminQueue = 16
	// queueInterval is how often an empty queue is inspected. It is also how long every check must
	// find waiting connections before it adds its own, since a busy service has some now and then.
	queueInterval = 5 * time.Second
	// seedInterval is how often one connection is completed anyway. If it stays in the queue, the
	// following checks join it, so a hang is also found without clients.
	seedInterval = 10 * time.Minute
)

// stealth decides which checks of one address stay unseen.
type stealth struct {
	to           netip.AddrPort
	inspected    time.Time // zero if the next check has to inspect
	seeded       time.Time
	isLong       bool      // at the last inspection
	waitingSince time.Time // since when each inspection has found waiting connections; zero if the last found none
}

// isUnseen reports whether the next connection should be reset before the service accepts it.
func (s *stealth) isUnseen(to netip.AddrPort, now time.Time) bool {
	if to != s.to {
		*s = stealth{to: to, seeded: now}
	}
	hasWaiting := s.isLong && !s.waitingSince.IsZero()
	if hasWaiting || now.Sub(s.inspected) >= queueInterval {
		s.inspect(now)
	}
	if now.Sub(s.seeded) >= seedInterval {
		s.seeded = now
		return false
	}
	isStuck := !s.waitingSince.IsZero() && now.Sub(s.waitingSince) >= queueInterval
	return s.isLong && !isStuck
}

func (s *stealth) inspect(now time.Time) {
	var hasWaiting bool
	s.isLong, hasWaiting = inspectQueue(s.to)
	s.inspected = now
	if !hasWaiting {
		s.waitingSince = time.Time{}
	} else if s.waitingSince.IsZero() {
		s.waitingSince = now
	}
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
				isLong, hasShort = true, hasShort || backlog <= maxAdminQueue
				hasWaiting = hasWaiting || binary.NativeEndian.Uint32(m[diagQueued:]) > 0
			}
			return true
		})
	}
	return isLong && !hasShort, hasWaiting
}
