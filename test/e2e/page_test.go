package e2e

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"
)

// A browser shows the page while the holder is down. Nothing can be changed over the network
// without a write token.
func TestPageInABrowserDuringAFault(t *testing.T) {
	t.Parallel()
	needChromium(t)
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100", 1)
	}})
	f.startAll()
	// The timeline omits a dead holder's last moments, so there must be more than those.
	f.cluster(f.node(3), "see n1 hold for a while", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Owner == "n1" && s.AsOf.Sub(i.OwnerSince) > 3*time.Second
	})
	f.powerOff(f.node(1))
	f.holds(fleetVIP, "n2")
	b := f.browse(f.hostNamed("client"), "http://10.7.0.3:9100/")
	b.shows("#held .good", "n2")
	b.shows("#summary", "n1 is unreachable")
	b.shows("#name", "edge")
	b.shows(".bar button", "n1") // although the page was opened after n1 died
	b.shows("#members tr:first-child td:last-child", " ago")
	b.search("after n1")
	b.shows("#events", "BACKUP -> MASTER")

	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DialContext: f.hostNamed("client").DialContext}}
	defer client.CloseIdleConnections()
	ask := func(method, path, token string) int {
		req, err := http.NewRequestWithContext(context.Background(), method, "http://10.7.0.3:9100"+path, strings.NewReader(`{"what":"VI_1","to":"n3"}`))
		if err != nil {
			t.Fatal(err)
		}
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		res, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.StatusCode
	}
	const reader, writer = "0123456789abcdef-r", "0123456789abcdef-w"
	check := func(method, path, token string, want int) {
		t.Helper()
		if got := ask(method, path, token); got != want {
			t.Errorf("%s %s with token %q: %d, want %d", method, path, token, got, want)
		}
	}
	check("GET", "/v1/status", "", 200)
	check("POST", "/v1/failover", "", 403)
	f.write(f.node(3).Host, "/var/lib/keepmesh/api_tokens", 0o600, "read "+reader+" wall\nwrite "+writer+" script\n")
	check("GET", "/v1/status", "", 401)
	check("GET", "/v1/status", "0123456789abcdef-x", 401)
	check("GET", "/v1/status", reader, 200)
	check("GET", "/holder/"+fleetVIP, "", 503)
	check("POST", "/v1/failover", reader, 403)
	check("POST", "/v1/failover", writer, 200)
	f.holds(fleetVIP, "n3")
	f.happened(f.node(3), `operator VI_1 script from 10\.7\.0\.200`)

	// The node that serves the page dies, and the page switches to another one.
	f.powerOff(f.node(3))
	b.shows("#moved", "n3 is unreachable")
	b.shows("#held", "n2")
	b.shows("#quorum", "no quorum")
	b.satisfies("['warning', 'critical'].includes($('health').className)")
}
