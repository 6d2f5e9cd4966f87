package e2e

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// The holder resigns when its check fails, and the status follows the reason of the failure.
func TestAddressFollowsABuiltInCheck(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: func(_ int, text string) string {
		return `vrrp_script web {
 script /usr/bin/not-installed
 #keepmesh: url http://localhost:8008/health?token=hunter2
 #keepmesh: host_header www.example.com
 #keepmesh: status_code 200 401
 interval 0.2
 timeout 10
 fall 2
}
` + strings.Replace(text, "    virtual_ipaddress", "    track_script {\n web\n }\n    virtual_ipaddress", 1)
	}})
	var codes [3]atomic.Int32
	var servers [3]http.Server
	for n, m := range f.nodes {
		f.write(m.Host, "/etc/hosts", 0o644, "127.0.0.1 localhost\n")
		codes[n].Store(http.StatusUnauthorized)
		servers[n].Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host != "www.example.com" {
				http.NotFound(w, r)
				return
			}
			w.WriteHeader(int(codes[n].Load()))
		})
		go servers[n].Serve(f.listen(m, "127.0.0.1:8008"))
		t.Cleanup(func() { servers[n].Close() })
	}
	f.startAll()
	shows := func(reason string) {
		t.Helper()
		f.cluster(f.node(3), "report "+reason, func(s *status.Status) bool { return contains(s.Warnings, reason) })
		if _, out := f.cli(f.node(1), "explain", fleetName); !strings.Contains(flat(out), reason) || strings.Contains(out, "hunter2") {
			t.Errorf("explain should show %q, and not the token:\n%s", reason, out)
		}
	}

	codes[0].Store(http.StatusServiceUnavailable)
	f.holds(fleetVIP, "n2")
	f.happened(f.node(2), "10.7.0.1 resigned")
	shows("status 503")
	servers[0].Close()
	shows("connection refused")
}
