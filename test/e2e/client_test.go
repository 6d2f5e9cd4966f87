package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A client generated from openapi.json by a public generator takes a lock, pushes a configuration,
// drains a real server and moves an address, all over the network.
func TestGeneratedClient(t *testing.T) {
	dir, err := os.MkdirTemp("", "keepmesh-client-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	program := filepath.Join(dir, "client")
	build := exec.Command("sh", "-c", `go generate && go build -o "$0"`, program)
	build.Dir, build.Env = "../../deploy/client", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the client: %v\n%s", err, out)
	}
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100", 1)
	}})
	const token = "0123456789abcdef-w"
	for _, m := range f.nodes {
		f.write(m.Host, "/var/lib/keepmesh/api_tokens", 0o600, "write "+token+" script\n")
	}
	f.startAll()
	client := f.hostNamed("client")
	f.write(client, "/etc/new.conf", 0o644, pushText("", second+"/24")+`virtual_server `+fleetVIP+` 80 {
    lvs_sched rr
    lvs_method NAT
    protocol TCP
    real_server 10.7.0.200 8001 {
    }
    real_server 10.7.0.201 8001 {
    }
}
`)
	if code, out := f.code(client, program, "http://10.7.0.2:9100", token, "/etc/new.conf", fleetName, "10.7.0.200:8001"); code != 0 {
		t.Fatalf("the client exits with %d: %q", code, out)
	}
	f.holds(fleetVIP, "n2")
	f.holds(second, "n2")
	f.happened(f.node(2), `operator .*script from 10\.7\.0\.200`)
}
