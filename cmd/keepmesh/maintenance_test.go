package main

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestMaintenanceSaysThatTheOutcomeIsUnknown(t *testing.T) {
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, "api.sock"))
	if err != nil {
		t.Fatal(err)
	}
	dying := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })}
	go func() { _ = dying.Serve(l) }()
	defer dying.Close()
	cmd := maintenanceCommand()
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	cmd.SetArgs([]string{"on", "lb2", "--run-dir", dir})
	if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), "unknown; check it with `keepmesh maintenance lb2`") {
		t.Errorf("got %v", err)
	}
}
