package main

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// fakeDaemon serves the API socket of a new run directory until the test ends.
func fakeDaemon(t *testing.T, handler http.HandlerFunc) (runDir string) {
	t.Helper()
	runDir = t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(runDir, client.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return runDir
}

// grantingTurns answers the reservations of a fake daemon at once.
func grantingTurns(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/turn" {
			_ = json.NewEncoder(w).Encode(client.TurnLine{Token: "token"})
			return
		}
		handler(w, r)
	}
}
