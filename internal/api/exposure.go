package api

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Exposure says what is unsafe or unusable about http_listen and the api_tokens file, and how to
// fix it. Both texts are empty if nothing is. isMinor is set for read tokens without TLS, which may
// only be used through a tunnel; warnOfClearToken reports any other use.
func Exposure(cfg *config.Mesh, daemon safepath.DaemonUser) (problem, remedy string, isMinor bool) {
	list, exists, err := readTokensFor(daemon, cfg.DataDir)
	hasTokens := slices.ContainsFunc(list, func(t apiToken) bool { return t.secret != byCertificate })
	mayChange := slices.ContainsFunc(list, func(t apiToken) bool { return t.secret != byCertificate && t.right > mayRead })
	file, hasTLS := filepath.Join(cfg.DataDir, tokensFile), cfg.HTTPTLS.Cert != ""
	switch {
	case errors.Is(err, safepath.ErrUntrusted) && daemon == safepath.UnknownUser:
		return "", "", false // the link may be the daemon's own
	case err != nil:
		return err.Error(), "the API at http_listen rejects all requests until that is fixed", false
	case !cfg.HTTPListen.IsValid() || cfg.HTTPListen.Addr().IsLoopback():
		return "", "", false
	case !exists && !hasTLS:
		return fmt.Sprintf("the listener at %s serves the cluster's status to other hosts without TLS or tokens", cfg.HTTPListen),
			"add http_tls to mesh.conf and put tokens in " + file + ", or serve only metrics and health checks by replacing " +
				"http_listen with `metrics_listen " + metricsExample(cfg.HTTPListen).String() + "`; then reload", false
	case !exists && cfg.HTTPTLS.ClientCA == "":
		return fmt.Sprintf("the listener at %s serves the cluster's status to other hosts without tokens", cfg.HTTPListen),
			"put tokens in " + file + ", or add client_ca to http_tls and reload", false
	case hasTokens && !hasTLS:
		return fmt.Sprintf("the listener at %s accepts tokens without TLS, so others on the network can read them", cfg.HTTPListen),
			"add http_tls to mesh.conf, or set http_listen to 127.0.0.1; then reload", !mayChange
	}
	return "", "", false
}

// metricsExample returns a value for metrics_listen. Its port differs from that of the default http_listen.
func metricsExample(httpListen netip.AddrPort) netip.AddrPort {
	const usualPort = 7981
	return netip.AddrPortFrom(httpListen.Addr(), usualPort)
}

// warnOfClearToken raises an alarm if a client with a read token has sent it over the network without TLS.
func (s *Server) warnOfClearToken(r *http.Request, client *principal) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if err != nil || r.TLS != nil || client.right != mayRead || local == nil {
		return
	}
	if peer := from.Addr().Unmap(); !peer.IsLoopback() && peer != local.AddrPort().Addr().Unmap() {
		s.quiet.Log(s.log, slog.LevelWarn, "clear token", "another host sends a token without TLS, so others on the network can read it; add http_tls to mesh.conf and reload",
			"name", client.name, logalarm.Raise())
	}
}
