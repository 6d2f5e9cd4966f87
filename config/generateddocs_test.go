package config

import (
	"bytes"
	"io"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestEachKeywordHasADescription(t *testing.T) {
	does := meaningOf()
	for _, k := range append(Keywords(), MeshKeywords()...) {
		if k.Instead == "" && does(&k) == "" {
			t.Errorf("%s/%s has no description", k.Section, k.Name)
		}
	}
}

func TestGeneratedDocumentsAreUpToDate(t *testing.T) {
	for file, write := range map[string]func(io.Writer) error{
		"../docs/reference/mesh-conf.md": func(w io.Writer) error { return WriteManual(w, "mesh.conf") },
		"../docs/reference/keywords.md":  func(w io.Writer) error { return WriteManual(w, "keepalived.conf") },
	} {
		var want bytes.Buffer
		if err := write(&want); err != nil {
			t.Fatal(err)
		}
		if *update {
			if err := os.WriteFile(file, want.Bytes(), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(got), want.String()); diff != "" {
			t.Errorf("%s is out of date; run make generate (-file +table):\n%s", file, diff)
		}
	}
}
