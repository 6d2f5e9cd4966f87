package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
)

func TestVersionIsReadFromDiskIfARemovalEndsClustering(t *testing.T) {
	var isRemoved atomic.Bool
	dataDir := t.TempDir()
	runDir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/cluster/files":
			_ = json.NewEncoder(w).Encode(client.NodeFiles{DataDir: dataDir})
		case isRemoved.Swap(true):
			w.WriteHeader(http.StatusConflict)
			_ = json.NewEncoder(w).Encode(client.Failure{Error: "this node is not in a cluster"})
		default:
			_ = json.NewEncoder(w).Encode(client.Configs{})
		}
	})
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	runDirFlag(cmd)
	if err := cmd.ParseFlags([]string{"--run-dir", runDir}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := versionText(cmd, 1); err == nil || !strings.Contains(err.Error(), "not on this disk") {
		t.Errorf("got %v, want the error of the empty disk", err)
	}
}
