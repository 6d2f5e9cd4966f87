package repotest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// A single call that looks up methods by reflection, as text/template does, makes the linker keep all
// exported methods. That adds a tenth to the executable, which a node with short leases locks in
// memory.
func TestLinkerRemovesUnusedMethods(t *testing.T) {
	t.Chdir(root)
	slow.Test(t)
	out, err := exec.Command("go", "build", "-ldflags=-s -w -dumpdep", "-o", os.DevNull, "./cmd/keepmesh").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "-> main.main") {
		t.Fatalf("the linker did not list the dependencies (%v): %.1000s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "<ReflectMethod>") {
			t.Fatalf("the executable looks up methods by reflection: %s", line)
		}
	}
}
