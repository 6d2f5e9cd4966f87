package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShowEffectiveNamesCRLineEnds(t *testing.T) {
	const text = "# web\nvrrp_instance VI {\n interface eth0\n virtual_router_id 5\n}\n"
	for end, isRefused := range map[string]bool{"\n": false, "\r\n": false, "\r": true} {
		file := filepath.Join(t.TempDir(), "keepalived.conf")
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "\n", end)), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := showCommand()
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--effective", file})
		if err := cmd.ExecuteContext(t.Context()); (err != nil) != isRefused || (isRefused && !strings.Contains(err.Error(), "CR-only")) {
			t.Errorf("%q: got %v", end, err)
		}
	}
}
