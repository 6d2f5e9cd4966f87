package e2e

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// Nodes are upgraded one by one in a running mesh under the policy quorum. Old and new nodes
// interoperate, stored data survives, and the address has one holder.
func TestUpgradeNodeByNode(t *testing.T) {
	old := previousRelease(t)
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	}})
	for _, m := range f.nodes {
		p, err := m.Keepmesh(old, m.conf, m.mesh)
		m.proc = f.started(m.Host, p, err)
	}
	f.holds(fleetVIP, "n1")
	f.joined()
	if code, text := f.cli(f.node(1), "cluster", "put", "k", "of the former release"); code != 0 {
		t.Fatal(text)
	}
	const token = "0123456789abcdef-w"
	f.write(f.node(1).Host, "/var/lib/keepmesh/api_tokens", 0o600, "write "+token+" script\n")
	f.run(f.node(1).Host, old, "cluster", "invite", "--for", "168h", "--uses", "10", "--run-dir", lab.RunDir)
	for n, m := range f.nodes {
		f.stop(m.proc)
		f.start(m)
		f.joined()
		f.reads(m, "k", "of the former release")
		if code, text := f.cli(f.node(3), "cluster", "put", "step", string(rune('1'+n))); code != 0 {
			t.Errorf("a write after %d upgrades exits with %d: %s", n+1, code, text)
		}
		f.holds(fleetVIP, "n1")
		if n == 0 {
			listsCapabilities(f, m, map[string]int{"n1": int(capability.Current), "n2": int(capability.Oldest), "n3": int(capability.Oldest)})
		}
	}
	for _, m := range f.nodes {
		if text := m.proc.Output(); strings.Contains(text, "cannot read") || strings.Contains(text, "run the same release") {
			t.Errorf("%s does not understand another release:\n%s", m.Name(), text)
		}
	}
	f.reads(f.node(2), "step", "3")

	// Tokens and invitations stay valid.
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: f.node(1).DialContext, DisableKeepAlives: true}}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:7980/v1/cluster/invitations", nil)
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); !strings.Contains(string(body), `"uses": 10`) {
		t.Errorf("the invitations are %s", body)
	}
}

// listsCapabilities checks the capability of each node in the member list of m.
func listsCapabilities(f *fleet, m *member, want map[string]int) {
	f.t.Helper()
	_, text := f.cli(m, "cluster", "members", "--json")
	var members []struct {
		Name       string `json:"name"`
		Capability int    `json:"capability"`
	}
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		f.t.Fatalf("%v: %s", err, text)
	}
	got := map[string]int{}
	for _, x := range members {
		got[x.Name] = x.Capability
	}
	if !maps.Equal(got, want) {
		f.t.Errorf("the capabilities are %v, want %v", got, want)
	}
}
