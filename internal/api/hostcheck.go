package api

import (
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

var errUnknownHost = errors.New("this node does not serve the name in the Host header; use its IP address or localhost, or add the name to http_hosts in mesh.conf")

// checkHost prevents DNS rebinding, by which a web site points its own name at 127.0.0.1 and reads
// the API through a visitor's browser. A listener on another address has no way to know its names,
// so it only checks if http_hosts lists them.
func (s *Server) checkHost(cfg *config.Mesh, next http.Handler) http.Handler {
	if !cfg.HTTPListen.Addr().IsLoopback() && len(cfg.HTTPHosts) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimSuffix(strings.ToLower((&url.URL{Host: r.Host}).Hostname()), ".")
		_, err := netip.ParseAddr(name)
		// A browser always sends the header, so a request without it is safe.
		if err == nil || r.Host == "" || name == "localhost" || slices.Contains(cfg.HTTPHosts, name) {
			next.ServeHTTP(w, r)
			return
		}
		s.noteRejection(unknownHost, r)
		host.Refuse(w, http.StatusMisdirectedRequest, errUnknownHost)
	})
}
