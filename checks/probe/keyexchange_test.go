package probe

import (
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"testing"
)

// This depends on the godebug lines of go.mod. P-384 costs a check and its server several times the
// CPU time of X25519.
func TestHealthChecksPreferX25519(t *testing.T) {
	sample := httptest.NewTLSServer(nil)
	sample.Close()
	for name, c := range map[string]struct {
		supported []tls.CurveID
		want      tls.CurveID
	}{
		"usual server": {[]tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384}, tls.X25519},
		"only P-384":   {[]tls.CurveID{tls.CurveP384}, tls.CurveP384},
	} {
		t.Run(name, func(t *testing.T) {
			server := &tls.Config{
				Certificates:     sample.TLS.Certificates,
				CurvePreferences: c.supported,
				VerifyConnection: func(state tls.ConnectionState) error {
					if state.CurveID != c.want {
						t.Errorf("the key exchange is %v, want %v", state.CurveID, c.want)
					}
					return nil
				},
			}
			wantCheck(t, endpoint(t, EndpointConfig{URL: replying(t, server, okReply), Insecure: true}), true, "status 200")

			listener := tls.NewListener(listen(t, "127.0.0.1:0"), server)
			sslGet := get(serveOn(t, listener, func(c net.Conn, _ string) { io.WriteString(c, okReply) }), URL{})
			sslGet.TLS = &TLS{}
			newHarness(t).want(sslGet, "up: status 200")
		})
	}
}
