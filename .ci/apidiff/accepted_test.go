package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRemovalNeedsTheListAndTheChangelog(t *testing.T) {
	const entry, named = "a/b: (*T).M", "`b.T.M` is gone."
	for _, c := range []struct{ name, change, list, changelog, want string }{
		{"in both", entry + ": removed", "# comment\n" + entry, named, ""},
		{"another value", entry + ": value changed from 1 to 2", entry, named, ""},
		{"not listed", entry + ": removed", "", named, entry + ": removed"},
		{"not in the changelog", entry + ": removed", entry, "`b.T.More`", entry + ": removed; name `b.T.M` in CHANGELOG.md"},
		{"not a removal", entry + ": changed", entry, named, entry + ": changed\n" + entry + ": not removed; delete its line in " + removedFile},
	} {
		dir := t.TempDir()
		list := filepath.Join(dir, removedFile)
		if err := errors.Join(
			os.MkdirAll(filepath.Dir(list), 0o755),
			os.WriteFile(list, []byte(c.list), 0o644),
			os.WriteFile(filepath.Join(dir, "CHANGELOG.md"), []byte(c.changelog), 0o644),
		); err != nil {
			t.Fatal(err)
		}
		changes, err := withoutAccepted([]string{c.change}, dir)
		if got := strings.Join(changes, "\n"); err != nil || got != c.want {
			t.Errorf("%s: got %q and the error %v, want %q", c.name, got, err, c.want)
		}
	}
}
