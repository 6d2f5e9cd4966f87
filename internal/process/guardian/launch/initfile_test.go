package launch

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
)

func TestTrackedFilesAreCreatedAndOverwrittenAtStartup(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"kept", "overwritten", "plain"} {
		if err := os.WriteFile(path(name), []byte("9\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text := ""
	for name, statement := range map[string]string{
		"absent": "init_file -3", "kept": "init_file 1", "overwritten": "init_file 2 overwrite", "plain": "", "never": "",
	} {
		text += "track_file " + name + " {\n file " + path(name) + "\n " + statement + "\n}\n"
	}
	c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
	if c == nil || len(c.TrackFiles) != 5 {
		t.Fatal(problems)
	}
	files := c.TrackFiles
	read := func() map[string]string {
		out := map[string]string{}
		for _, f := range files {
			if b, err := os.ReadFile(f.Path); err == nil {
				out[filepath.Base(f.Path)] = string(b)
			}
		}
		return out
	}
	log := slog.New(slog.DiscardHandler)
	initFiles(files, true, log)
	want := map[string]string{"absent": "-3\n", "kept": "9\n", "overwritten": "9\n", "plain": "9\n"}
	if d := cmp.Diff(want, read()); d != "" {
		t.Errorf("a reload (-want +got):\n%s", d)
	}
	initFiles(files, false, log)
	want["overwritten"] = "2\n"
	if d := cmp.Diff(want, read()); d != "" {
		t.Errorf("startup (-want +got):\n%s", d)
	}
}
