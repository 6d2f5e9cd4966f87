// Package hostprobe finds out whether a host is up by opening a TCP connection to it.
//
// A member that does not reply may be powered off, partitioned, filtered or just busy. Its kernel
// tells these apart: it accepts or refuses a connection at once, whatever the daemon is doing.
package hostprobe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

const (
	// QuickWait is enough for a host on the LAN to reply. Add the round-trip time for others.
	QuickWait = 40 * time.Millisecond
	// MinSilence is the shortest wait after which a missing reply counts as silence.
	MinSilence = 50 * time.Millisecond
	// ReplyTimeout is enough for the kernel of a busy host to reply.
	ReplyTimeout = 3 * MinSilence
	// MaxLateness is how late a timer may fire without a stall. The process's timer slack is up to 10 ms.
	MaxLateness = 15 * time.Millisecond
	// attempts is how often each address is tried within a timeout, since packets may be lost.
	attempts = 4
)

// Port connects to all addresses of a host in parallel and returns the best result.
func Port(ctx context.Context, addrs []netip.AddrPort) status.Sign {
	best := status.Unrouted
	for _, s := range host.Parallel(addrs, func(a netip.AddrPort) status.Sign { return connect(ctx, a) }) {
		if s == status.Answers || best == status.Unrouted || best != status.Answers && !s.Nothing() {
			best = s
		}
	}
	return best
}

// IsSilent reports whether a host shows no sign of life within the timeout. It tries again if this
// process may have stalled during the first attempt.
func IsSilent(ctx context.Context, addrs []netip.AddrPort, timeout time.Duration) bool {
	for range 2 {
		began := time.Now()
		isUp, hasStalled := probe(ctx, addrs, timeout)
		if isUp {
			return false
		}
		if !hasStalled && time.Since(began) < timeout+MaxLateness {
			break
		}
	}
	return true
}

// probe reports whether a host accepts or refuses a connection at any of its addresses. hasStalled means
// that the timeout passed before the second attempt, so the first may not have been sent either.
func probe(ctx context.Context, addrs []netip.AddrPort, timeout time.Duration) (isUp, hasStalled bool) {
	began := time.Now()
	var isLate atomic.Bool
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	signs := make(chan bool, attempts*len(addrs))
	for _, a := range addrs {
		for n := range time.Duration(attempts) {
			time.AfterFunc(n*timeout/attempts, func() {
				if n == 1 && time.Since(began) >= timeout {
					isLate.Store(true)
				}
				sign := connect(ctx, a)
				signs <- sign == status.Answers || sign == status.Refuses
			})
		}
	}
	for range cap(signs) {
		if <-signs {
			return true, false
		}
	}
	return false, isLate.Load()
}

// connect makes one connection attempt. It keeps a duplicate of the socket, so that it can ask the
// kernel for the outcome if this process stalled past the deadline.
func connect(ctx context.Context, to netip.AddrPort) status.Sign {
	socket, began := -1, time.Now()
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			began = time.Now()
			if socket >= 0 { // Go retries some errors with a new socket
				unix.Close(socket)
			}
			socket, _ = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) // without the duplicate, only the error counts
		})
	}}
	c, err := d.DialContext(ctx, "tcp", to.String())
	if socket >= 0 {
		defer unix.Close(socket)
	}
	if err == nil {
		c.Close()
		return status.Answers
	}
	if sign := classifyError(err); sign != status.Unasked {
		return sign
	}
	if info, err := unix.GetsockoptTCPInfo(socket, unix.SOL_TCP, unix.TCP_INFO); err == nil && info.State == unix.BPF_TCP_ESTABLISHED {
		return status.Answers
	}
	if time.Since(began) < MinSilence {
		return status.Unasked
	}
	return status.Silent
}

// classifyError returns what an error of connect(2) says about the host, or Unasked if it says
// nothing. Firewalls reject with ICMP "prohibited", which is EHOSTUNREACH for IPv4 and EACCES for
// IPv6.
func classifyError(err error) status.Sign {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return status.Refuses
	case errors.Is(err, syscall.ENETUNREACH):
		return status.Unrouted
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.EACCES):
		return status.Silent
	}
	return status.Unasked
}
