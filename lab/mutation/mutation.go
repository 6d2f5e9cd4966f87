// Package mutation builds a test binary in which single rules of the product can be broken. A search for
// faults uses it to show that it can fail.
package mutation

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// Edit breaks one rule in one place.
type Edit struct {
	File string // relative to the root of the module
	Old  string // must occur exactly once, so update it when its rule changes
	New  string // BROKEN in it is true while this mutant runs
}

// variable selects the mutant that runs.
const variable = "KEEPMESH_MUTANT"

// Select returns the environment entry that makes a binary from Build run with edit n.
func Select(n int) string { return fmt.Sprintf("%s=%d", variable, n) }

// Build compiles the tests of the current package with all edits, and returns the path of the binary.
// root is the path to the root of the module. No source file is changed.
func Build(t testing.TB, root string, edits []Edit) (program string) {
	t.Helper()
	root, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	dir, replace := t.TempDir(), map[string]string{}
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	for file, text := range apply(t, root, edits) {
		replace[filepath.Join(root, file)] = write(strings.ReplaceAll(file, "/", "-"), text)
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	program = filepath.Join(dir, "mutants.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", write("overlay.json", string(overlay)), "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// apply returns the text of each file that the edits change or need.
func apply(t testing.TB, root string, edits []Edit) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for n, e := range edits {
		if texts[e.File] == "" {
			text, err := os.ReadFile(filepath.Join(root, e.File))
			if err != nil {
				t.Fatal(err)
			}
			texts[e.File] = string(text)
		}
		if n := strings.Count(texts[e.File], e.Old); n != 1 {
			t.Fatalf("%s has %q %d times; if the rule has changed, update its mutant", e.File, e.Old, n)
		}
		broken := strings.ReplaceAll(e.New, "BROKEN", fmt.Sprintf("(mutant == %q)", fmt.Sprint(n)))
		texts[e.File] = strings.Replace(texts[e.File], e.Old, broken, 1)
		folder := path.Dir(e.File)
		texts[folder+"/mutant.go"] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar mutant = os.Getenv(%q)\n", path.Base(folder), variable)
	}
	return texts
}
