package api

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/netip"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/api/web"
)

// PageURL returns the URL at which other machines reach this node's page, or "" if it only listens
// on loopback or has no page. own is the address of its mesh.
func PageURL(cfg *config.Mesh, own netip.Addr) string {
	at := cfg.HTTPListen
	if at.Addr().IsLoopback() || cfg.HTTPPageOff {
		return ""
	}
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(own, at.Port())
	}
	scheme := "http://"
	if cfg.HTTPTLS.Cert != "" {
		scheme = "https://"
	}
	return scheme + at.String() + "/"
}

// servePage serves the status page. Its Content-Security-Policy also allows connections to the
// pages of the other members, to which it switches if this node dies.
func (s *Server) servePage(w http.ResponseWriter, _ *http.Request) {
	connect := []string{"connect-src 'self'"}
	for _, m := range s.cache.get(pageMaxAge, 1).status.Members {
		if m.Page != "" {
			connect = append(connect, m.Page)
		}
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", strings.Join([]string{
		"default-src 'none'", "style-src " + cspHash(web.Style), "script-src " + cspHash(web.Script), strings.Join(connect, " "),
		"frame-ancestors 'none'", "base-uri 'none'", "form-action 'none'",
	}, "; "))
	h.Set("Cache-Control", "no-cache")
	_, _ = w.Write(web.Page())
}

// cspHash returns the CSP source that allows exactly this inline style or script.
func cspHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
