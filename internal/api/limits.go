package api

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/mesh/link"
)

// maxConnections limits the open connections of each TCP listener.
const maxConnections = 256

// requestLimits bound what one request to a TCP listener may cost.
type requestLimits struct {
	headerBytes int
	readTimeout time.Duration // for the header and the body
}

var (
	metricsLimits = requestLimits{headerBytes: 8 << 10, readTimeout: 10 * time.Second}
	// apiLimits leave room for the cookies of a reverse proxy, and for a large push.
	apiLimits = requestLimits{headerBytes: 64 << 10, readTimeout: time.Minute}
)

func newLimitedServer(log *slog.Logger, routes http.Handler, limits requestLimits) *http.Server {
	open := &connLimiter{conns: map[net.Conn]connState{}}
	return &http.Server{
		Handler: link.LogPanics(log, routes), ConnState: open.track, MaxHeaderBytes: limits.headerBytes,
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: limits.readTimeout, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
	}
}

// connLimiter closes an old connection for each one beyond maxConnections. Refusing the new one would
// let idle clients lock out a load balancer's health checks.
type connLimiter struct {
	mu     sync.Mutex
	conns  map[net.Conn]connState
	serial uint64 // counts the changes of state
}

type connState struct {
	isActive bool   // a request is being served
	serial   uint64 // connLimiter.serial at its last change
}

// isClosedBefore orders the connections for closing: those without a request first, then the oldest.
func (s connState) isClosedBefore(other connState) bool {
	if s.isActive != other.isActive {
		return other.isActive
	}
	return s.serial < other.serial
}

// track is the ConnState hook of an http.Server.
func (l *connLimiter) track(conn net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if state == http.StateNew && len(l.conns) >= maxConnections {
		l.closeOne()
	}
	_, isOpen := l.conns[conn]
	switch {
	case state == http.StateClosed, state == http.StateHijacked:
		delete(l.conns, conn)
	case state == http.StateNew, isOpen:
		l.serial++
		l.conns[conn] = connState{isActive: state == http.StateActive, serial: l.serial}
	}
}

func (l *connLimiter) closeOne() {
	var first net.Conn
	for conn, state := range l.conns {
		if first == nil || state.isClosedBefore(l.conns[first]) {
			first = conn
		}
	}
	delete(l.conns, first)
	if secure, ok := first.(*tls.Conn); ok {
		first = secure.NetConn() // closing TLS would wait for a client that does not read
	}
	_ = first.Close()
}
