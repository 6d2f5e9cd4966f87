package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// An instance's address is usually also the address of virtual servers.
func TestExplainAsJSONGivesTheVirtualServersOfAnAddress(t *testing.T) {
	answers := map[string]any{
		"/v1/status": status.Status{Instances: []status.Instance{{Name: "VI_1", VIPs: []string{"10.0.0.100/24", "10.0.0.101/24"}}}},
		"/v1/lvs":    status.LVS{VirtualServers: []status.VirtualServer{{Name: "10.0.0.100:80", Services: []string{"TCP 10.0.0.100:80"}}}},
	}
	dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(answers[r.URL.Path])
	})
	for what, want := range map[string]string{"10.0.0.100": `[{"name":"10.0.0.100:80"`, "10.0.0.101": `{"name":"VI_1"`, "VI_1": `{"name":"VI_1"`} {
		var out, compact bytes.Buffer
		cmd := explainCommand()
		cmd.SetOut(&out)
		cmd.SetArgs([]string{"--json", "--run-dir", dir, what})
		if err := cmd.Execute(); err != nil {
			t.Fatal(err)
		}
		if err := json.Compact(&compact, out.Bytes()); err != nil || !strings.HasPrefix(compact.String(), want) {
			t.Errorf("%s: %v, want %s... in\n%s", what, err, want, out.String())
		}
	}
}
