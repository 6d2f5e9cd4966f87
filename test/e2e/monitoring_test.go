package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// Prometheus, the page and Nagios work together, and api_tokens still locks out local users.
func TestMonitoringAsDocumented(t *testing.T) {
	t.Parallel()
	const tokens, token = "/var/lib/keepmesh/api_tokens", "0123456789abcdef"
	f := newFleet(t, fleetOptions{nodes: 1, advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    metrics_listen 10.7.0.1:7980\n    data_dir", "    join { 10.7.0.1 10.7.0.2 10.7.0.3 }\n", "")
	}})
	m, scraper := f.node(1), f.hostNamed("client")
	f.startAll()
	gets := func(h *lab.Host, url, want string, flags ...string) {
		t.Helper()
		var got string
		f.eventually(url+" to reply "+want, func() bool {
			_, got = f.code(h, append([]string{"curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "http://" + url}, flags...)...)
			return got == want
		}, func() string { return got })
	}
	for path, code := range map[string]string{"/metrics": "200", "/healthz": "200", "/v1/status": "404", "/": "405"} {
		gets(scraper, "10.7.0.1:7980"+path, code)
	}
	gets(m.Host, "127.0.0.1:7980/v1/status", "200")

	f.run(m.Host, "install", "-m", "755", binary, "/run/plugin")
	nagios := func(code int, text string) {
		t.Helper()
		got, out := f.code(m.Host, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "/run/plugin", "status", "--check", "--run-dir", lab.RunDir)
		if got != code || !strings.Contains(out, text) {
			t.Errorf("the plugin exits with %d, want %d and %q:\n%s", got, code, text, out)
		}
	}
	nagios(0, fleetVIP)
	f.write(m.Host, tokens, 0o644, "")
	gets(m.Host, "127.0.0.1:7980/v1/status", "401")
	nagios(3, "needs a token")

	f.write(m.Host, tokens, 0o600, "read "+token+" desk\n")
	f.run(m.Host, "chmod", "600", tokens)
	f.write(m.Host, lab.MeshConf, 0o644, edit(t, m.mesh, "metrics_listen 10.7.0.1", "http_listen 0.0.0.0"))
	f.signal(m.proc, syscall.SIGHUP)
	gets(scraper, "10.7.0.1:7980/v1/status", "401")
	gets(m.Host, "127.0.0.1:7980/v1/status", "200", "-H", "Authorization: Bearer "+token)
	f.cluster(m, "only note the missing TLS", func(s *statusOf) bool {
		return len(s.Alarms) == 1 && s.Alarms[0].Kind == status.OfSecurity && s.Code() == 0
	})
	gets(scraper, "10.7.0.1:7980/v1/status", "200", "-H", "Authorization: Bearer "+token)
	f.exits(m, "status --check", 1, "sends a token without TLS")
}
