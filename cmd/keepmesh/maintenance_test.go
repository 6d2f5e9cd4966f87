package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestMaintenanceSaysThatTheOutcomeIsUnknown(t *testing.T) {
	dir := fakeDaemon(t, grantingTurns(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	cmd := maintenanceCommand()
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	cmd.SetArgs([]string{"on", "lb2", "--yes", "--run-dir", dir})
	if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), "unknown; check it with `keepmesh maintenance lb2`") {
		t.Errorf("got %v", err)
	}
}
