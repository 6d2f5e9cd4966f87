package e2e

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// keepalived accepts an exported file, and its scripts give the results of the built-in checks.
func TestExportedChecksWorkInKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Keepalived)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	const oddPath = "/a'b;$(false)?x=[1]&y=~"
	for port, start := range map[int]func(*httptest.Server){80: (*httptest.Server).Start, 443: (*httptest.Server).StartTLS} {
		listener, err := h.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			t.Fatal(err)
		}
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(reply http.ResponseWriter, r *http.Request) {
			if r.RequestURI != oddPath && !strings.HasPrefix(r.Host, "example.") {
				reply.WriteHeader(http.StatusFound)
			}
		})}}
		start(server)
		t.Cleanup(server.Close)
		if certificate := server.Certificate(); certificate != nil {
			w.write(h, "/run/ca.pem", 0o600, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})))
		}
	}
	checks := []struct{ lines, want string }{
		{"tcp://127.0.0.1:80", "succeeded"},
		{"tcp://127.0.0.1:81", "failed"},
		{"http://127.0.0.1:81/", "failed"},
		{"http://127.0.0.1" + oddPath, "succeeded"},
		{"http://127.0.0.1/", "failed"},
		{"http://127.0.0.1/\n status_code 200 300-399", "succeeded"},
		{"http://127.0.0.1/\n host_header example.com", "succeeded"},
		{"https://127.0.0.1/\n host_header example.com", "failed"},
		{"https://127.0.0.1/\n host_header example.com\n tls_verify off", "succeeded"},
		{"https://127.0.0.1/\n host_header example.com\n tls_ca /run/ca.pem", "succeeded"},
		{"https://127.0.0.1/\n host_header example.test\n tls_ca /run/ca.pem", "succeeded"},
	}
	var conf, tracked string
	for n, c := range checks {
		conf += fmt.Sprintf("vrrp_script c%d {\n url %s\n interval 20.5\n}\n", n, c.lines)
		tracked += fmt.Sprintf("c%d\n", n)
	}
	w.write(h, "/run/ours.conf", 0o644, conf+quick("VI_1", 51, 100, "end_connections\n track_script {\n"+tracked+"}", "10.9.0.100/24"))
	export := w.run(h, binary, "config", "show", "--effective", "/run/ours.conf")
	if want := "keepalived cannot do end_connections"; !strings.Contains(export.Stderr, want) {
		t.Errorf("got the notes %q, want %q", export.Stderr, want)
	}
	w.write(h, lab.KeepalivedConf, 0o644, export.Stdout)
	w.run(h, "keepalived", "-t", "-f", lab.KeepalivedConf)
	w.run(h, binary, "check", lab.KeepalivedConf)
	p := w.keepalived(h, export.Stdout)
	for n, c := range checks {
		if got := w.says(p, fmt.Sprintf(`VRRP_Script\(c%d\) (\w+)`, n))[1]; got != c.want {
			t.Errorf("url %s has %s, want %s", c.lines, got, c.want)
		}
	}
}
