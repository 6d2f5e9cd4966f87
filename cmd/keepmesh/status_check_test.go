package main

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// NRPE passes on only the standard output.
func TestCheckWithoutADaemonPrintsItsReason(t *testing.T) {
	for flags, isOnOutput := range map[string]bool{"--check": true, "--check --json": false, "--check --wait 0s": true, "--wait 0s": false} {
		var out strings.Builder
		cmd := statusCommand()
		cmd.SilenceUsage = true
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append(strings.Fields(flags), "--run-dir", t.TempDir()))
		exit, _ := errors.AsType[exitError](cmd.Execute())
		if exit.code != 3 || strings.Contains(out.String(), "daemon") != isOnOutput || (exit.text == "") != isOnOutput {
			t.Errorf("%s: exit code %d with %q, and the output %q", flags, exit.code, exit.text, &out)
		}
	}
}
