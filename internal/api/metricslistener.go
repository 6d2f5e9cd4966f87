package api

import (
	"context"
	"net/http"
	"net/netip"
	"sync/atomic"
)

// MetricsListener serves the metrics and the health checks at metrics_listen, and nothing else.
type MetricsListener struct {
	at      netip.AddrPort
	beside  *Listener // nil without a mesh.conf
	server  *http.Server
	cancel  context.CancelFunc
	failure atomic.Pointer[error] // points to nil while the port is open
}

// ListenForMetrics serves in the background until Close, and retries an address that cannot be bound.
// It uses the certificate of beside, which is nil without a mesh.conf.
func (s *Server) ListenForMetrics(at netip.AddrPort, beside *Listener) *MetricsListener {
	routes := http.NewServeMux()
	s.addOpenRoutes(routes)
	s.healthRoutes(routes)
	ctx, cancel := context.WithCancel(context.Background())
	l := &MetricsListener{at: at, beside: beside, server: newLimitedServer(s.log, routes, metricsLimits), cancel: cancel}
	go s.keepServing(ctx, l.server, at, beside.secure, func(err error) {
		if err != nil {
			s.log.Warn("cannot listen on metrics_listen, will retry; free the port, or change it and reload", "address", at, "err", err)
		}
		l.failure.Store(&err)
	})
	return l
}

// Serves reports whether l works, and was created with these arguments. It is safe on nil.
func (l *MetricsListener) Serves(at netip.AddrPort, beside *Listener) bool {
	return l != nil && l.at == at && l.beside == beside && l.Err() == nil
}

// Err returns why the port is closed, or nil. It is safe on nil, and for concurrent use.
func (l *MetricsListener) Err() error {
	if l == nil || l.failure.Load() == nil {
		return nil
	}
	return *l.failure.Load()
}

// Close stops serving. It is safe on nil.
func (l *MetricsListener) Close() {
	if l != nil {
		l.cancel()
		_ = l.server.Close()
	}
}
