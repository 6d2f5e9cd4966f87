package api

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/web"
	"github.com/keepmesh/keepmesh/internal/expiry"
)

// Listener serves the page and the API at the http_listen address of mesh.conf.
type Listener struct {
	cfg     *config.Mesh
	tls     atomic.Pointer[tls.Config] // nil until the certificate has been loaded
	watched []expiry.Watch             // the certificates of tls
	http    *http.Server
	cancel  context.CancelFunc
}

// listenRetryInterval is how often an address that cannot be bound is tried again. It may appear
// later.
const listenRetryInterval = 10 * time.Second

// Listen serves at http_listen in the background until Close. If the address cannot be bound, it
// logs that once and retries. With http_tls, call ReloadTLS next.
func (s *Server) Listen(cfg *config.Mesh) *Listener {
	mux := http.NewServeMux()
	s.networkRoutes(mux, cfg)
	ctx, cancel := context.WithCancel(context.Background())
	listener := &Listener{cfg: cfg, cancel: cancel, http: &http.Server{
		Handler: mux, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}}
	go func() {
		for logged := false; ; logged = true {
			l, err := new(net.ListenConfig).Listen(ctx, "tcp", cfg.HTTPListen.String())
			if err == nil {
				if cfg.HTTPTLS != (config.HTTPTLSFiles{}) {
					l = listener.withTLS(l)
				}
				if err = listener.http.Serve(l); errors.Is(err, http.ErrServerClosed) {
					return
				}
			}
			if !logged {
				s.log.Warn("cannot listen on http_listen, will retry; free the address or change it in mesh.conf", "address", cfg.HTTPListen, "err", err)
			}
			if !clock.Wait(ctx, listenRetryInterval) {
				return
			}
		}
	}()
	return listener
}

// networkRoutes adds the routes of http_listen: the page, and the API for the clients that
// api_tokens allows.
func (s *Server) networkRoutes(mux *http.ServeMux, cfg *config.Mesh) {
	// In a damaged mesh.conf, the lines that lead to the tokens or the client CA may be the lost ones.
	rules := access{dir: cfg.DataDir, requireAuth: cfg.HTTPTLS.ClientCA != "" || cfg.Fault != ""}
	s.addOpenRoutes(mux)
	s.healthRoutes(mux)
	routes, v1 := s.routes(), http.NewServeMux()
	v1.HandleFunc("GET /v1/status", s.serveCachedStatus)
	v1.Handle("/v1/", s.withMiddleware(routes))
	// A browser sends its client certificate on behalf of any page, so reject cross-origin writes.
	mux.Handle("/v1/", s.checkHost(cfg, http.NewCrossOriginProtection().Handler(s.authorize(validateQuery(v1, routes), routes, rules))))
	page := http.HandlerFunc(s.servePage)
	if cfg.HTTPPageOff {
		page = http.NotFound
	}
	mux.Handle("GET /{$}", s.checkHost(cfg, page))
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-cache")
		_, _ = w.Write(web.OpenAPI)
	})
}

// Serves reports whether the Listener matches a configuration, which may be nil.
func (l *Listener) Serves(cfg *config.Mesh) bool {
	return cfg != nil && l.cfg.HTTPListen == cfg.HTTPListen && l.cfg.HTTPTLS == cfg.HTTPTLS && l.cfg.DataDir == cfg.DataDir &&
		slices.Equal(l.cfg.HTTPHosts, cfg.HTTPHosts) && l.cfg.HTTPPageOff == cfg.HTTPPageOff && (l.cfg.Fault == "") == (cfg.Fault == "")
}

// ReloadTLS reads the files of http_tls, if there are any. After an error the previous certificate
// stays in use.
func (l *Listener) ReloadTLS(readFile func(string) ([]byte, error)) error {
	if l.cfg.HTTPTLS == (config.HTTPTLSFiles{}) {
		return nil
	}
	c, watched, err := LoadTLS(l.cfg.HTTPTLS, readFile)
	if err == nil {
		l.tls.Store(c)
		l.watched = watched
	}
	return err
}

// Certificates returns those that the Listener uses. It must not be called during ReloadTLS.
func (l *Listener) Certificates() []expiry.Watch { return l.watched }

func (l *Listener) withTLS(tcp net.Listener) net.Listener {
	return tls.NewListener(noSHA1Listener{tcp}, &tls.Config{GetConfigForClient: l.tlsConfig})
}

func (l *Listener) tlsConfig(*tls.ClientHelloInfo) (*tls.Config, error) {
	if c := l.tls.Load(); c != nil {
		return c, nil
	}
	return nil, errors.New("http_tls cannot be used")
}

// Close stops serving. It is safe on nil.
func (l *Listener) Close() {
	if l != nil {
		l.cancel()
		_ = l.http.Close()
	}
}
