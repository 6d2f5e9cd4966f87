package launch

import (
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// runDirServing returns a run directory whose API has only the given route.
func runDirServing(t *testing.T, route string) string {
	t.Helper()
	dir := t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(dir, client.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc(route, func(http.ResponseWriter, *http.Request) { t.Error("the trial has called " + route) })
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return dir
}

func TestTrialRefusesAnOlderDaemon(t *testing.T) {
	previous, older := runDirServing(t, "POST /v1/turn"), runDirServing(t, "POST /v1/restart")
	loaded := &restart.Loaded{}
	for name, state := range map[string]*restart.Daemon{
		"format 1":           {RunDir: previous},
		"a lower capability": {RunDir: previous, Loaded: loaded, Capability: capability.Oldest - 1},
		"no route for turns": {RunDir: older, Loaded: loaded},
	} {
		if err := Trial(state); !errors.Is(err, errTooOld) {
			t.Errorf("%s: got %v, want %v", name, err, errTooOld)
		}
	}
	for name, state := range map[string]*restart.Daemon{
		"the previous release": {RunDir: previous, Loaded: loaded},
		"this release":         {RunDir: older, Loaded: loaded, Capability: capability.Current},
		"no reply":             {RunDir: t.TempDir(), Loaded: loaded},
	} {
		if isTooOld(state) {
			t.Errorf("%s is refused", name)
		}
	}
}
