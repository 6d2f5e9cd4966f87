package main

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// NRPE passes on only the standard output.
func TestCheckWithoutADaemonPrintsItsReason(t *testing.T) {
	for flag, isOnOutput := range map[string]bool{"--json=false": true, "--json": false} {
		var out strings.Builder
		cmd := statusCommand()
		cmd.SilenceUsage = true
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--run-dir", t.TempDir(), "--check", flag})
		exit, _ := errors.AsType[exitError](cmd.Execute())
		if exit.code != 3 || strings.Contains(out.String(), "daemon") != isOnOutput || (exit.text == "") != isOnOutput {
			t.Errorf("%s: exit code %d with %q, and the output %q", flag, exit.code, exit.text, &out)
		}
	}
}
