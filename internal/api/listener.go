package api

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/api/web"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/internal/util/stricttls"
)

// Listener serves the page, the API and the metrics at the http_listen address of mesh.conf.
type Listener struct {
	cfg     *config.Mesh
	log     *slog.Logger
	tls     atomic.Pointer[tls.Config] // nil until the certificate has been loaded
	watched []expiry.Watch             // the certificates of tls
	server  *http.Server
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc

	mu          sync.Mutex // orders the changes of the file
	addressFile string     // see announce
}

// listenRetryInterval is how often an address that cannot be bound is tried again. It may appear
// later.
const listenRetryInterval = 10 * time.Second

// Listen serves in the background until Close. If an address cannot be bound, it logs that once and
// retries. With http_tls, call ReloadTLS next.
func (s *Server) Listen(cfg *config.Mesh, runDir string) *Listener {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Listener{cfg: cfg, log: s.log, addressFile: filepath.Join(runDir, client.ListenerName), ctx: ctx, cancel: cancel}
	all := http.NewServeMux()
	s.networkRoutes(all, cfg, l.tls.Load)
	l.server = newLimitedServer(s.log, all, apiLimits)
	go s.keepServing(ctx, l.server, cfg.HTTPListen, l.secure, func(err error) {
		if err != nil {
			l.log.Warn("cannot listen on http_listen, will retry; free the address or change it in mesh.conf", "address", cfg.HTTPListen, "err", err)
			return
		}
		l.announce(ctx)
	})
	return l
}

// keepServing runs a server until it is closed or ctx ends, and retries if the address cannot be bound.
// changed gets nil whenever the port opens, and the first error after each start or opening.
func (s *Server) keepServing(ctx context.Context, server *http.Server, at netip.AddrPort, wrap func(net.Listener) net.Listener, changed func(error)) {
	server.ErrorLog = slog.NewLogLogger(s.log.Handler(), slog.LevelDebug)
	for isRetry := false; ; isRetry = true {
		tcp, err := sockets.Listen(ctx, new(net.ListenConfig), "tcp", at.String())
		if err == nil {
			isRetry = false
			changed(nil)
			err = server.Serve(wrap(tcp))
		}
		if ctx.Err() != nil {
			return
		}
		if !isRetry {
			changed(err)
		}
		if !clock.Wait(ctx, listenRetryInterval) {
			return
		}
	}
}

// announce stores where users who cannot open the socket find the API; see client.Client.ViaListener.
func (l *Listener) announce(ctx context.Context) {
	at := l.cfg.HTTPListen
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if ctx.Err() != nil || l.cfg.HTTPTLS != (config.HTTPTLSFiles{}) {
		return
	}
	if err := safepath.ReplaceFile(l.addressFile, []byte(at.String()+"\n"), 0o644); err != nil {
		l.log.Warn("cannot record the address of http_listen, so only root can run `keepmesh status`", "err", err)
	}
}

// networkRoutes adds the routes of http_listen: the page, and the API for the clients that
// api_tokens allows.
func (s *Server) networkRoutes(mux *http.ServeMux, cfg *config.Mesh, currentTLS func() *tls.Config) {
	// In a damaged mesh.conf, the lines that lead to the tokens or the client CA may be the lost ones.
	rules := access{dir: cfg.DataDir, requireAuth: cfg.HTTPTLS.ClientCA != "" || cfg.Fault != "", currentTLS: currentTLS}
	s.addOpenRoutes(mux)
	s.healthRoutes(mux)
	routes, v1 := s.routes(), http.NewServeMux()
	v1.HandleFunc("GET /v1/status", s.serveCachedStatus)
	v1.Handle("/v1/", s.withMiddleware(routes))
	// A browser sends its client certificate on behalf of any page, so reject cross-origin writes.
	mux.Handle("/v1/", s.checkHost(cfg, http.NewCrossOriginProtection().Handler(s.authorize(hideScriptOutput(validateQuery(v1, routes)), routes, rules))))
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
	return !host.NewListener.IsNeeded(l.cfg, cfg)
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

// renewalPollInterval is how often the files of http_tls are read.
const renewalPollInterval = 2 * time.Second

// OnRenewal calls renewed on another goroutine whenever the files of http_tls have been replaced, until Close.
func (l *Listener) OnRenewal(renewed func()) {
	files := l.cfg.HTTPTLS
	if files == (config.HTTPTLSFiles{}) {
		return
	}
	go func() {
		var renewal expiry.Renewal
		for clock.Wait(l.ctx, renewalPollInterval) {
			if renewal.Poll(files.Cert, files.Key, files.ClientCA) {
				renewed()
			}
		}
	}()
}

// Certificates returns those that the Listener uses. It must not be called during ReloadTLS.
func (l *Listener) Certificates() []expiry.Watch { return l.watched }

// secure adds TLS if mesh.conf has http_tls. It is safe on nil, which stands for no mesh.conf.
func (l *Listener) secure(tcp net.Listener) net.Listener {
	if l == nil || l.cfg.HTTPTLS == (config.HTTPTLSFiles{}) {
		return tcp
	}
	return l.withTLS(tcp)
}

func (l *Listener) withTLS(tcp net.Listener) net.Listener {
	return tls.NewListener(stricttls.Listener{Listener: tcp}, &tls.Config{GetConfigForClient: l.tlsConfig})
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
		_ = l.server.Close()
		l.mu.Lock()
		defer l.mu.Unlock()
		_ = os.Remove(l.addressFile) // it may not exist
	}
}
