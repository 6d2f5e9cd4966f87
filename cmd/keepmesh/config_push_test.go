package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestAPushNamesTheIDsThatMatchNoNode(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(file, []byte("global_defs {\n@lb1 router_id a\n@lb2 router_id b\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for members, want := range map[string]string{
		"n1 n2":                   "the lines for @lb1 and @lb2 match no node, and n1 and n2 have no lines",
		"lb1 n2":                  "the lines for @lb2 match no node, and n2 has no lines",
		"lb1 lb2.example witness": "",
	} {
		text, err := gather(config.File(file), strings.Fields(members))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		warnOfUnknownIDs(&out, text, strings.Fields(members))
		if got, _, _ := strings.Cut(strings.TrimPrefix(out.String(), "warning: "), ";"); got != want {
			t.Errorf("for %s: %q", members, got)
		}
	}
}
