package repotest

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mixedDirectories have packages of different features, so a link to one does not cover those below it.
var mixedDirectories = []string{".", "vrrp", "daemon", "daemon/core", "daemon/control", "daemon/control/internal", "cmd/keepmesh", "cmd/keepmesh/internal"}

// The map at the top of architecture.md has a place for every package of the binary.
func TestFeatureMapHasEveryPackage(t *testing.T) {
	t.Chdir(root)
	page, err := os.ReadFile("docs/internals/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	featureMap, _, _ := strings.Cut(string(page), "\n## Processes\n")
	linked := map[string]bool{}
	for _, link := range regexp.MustCompile(`\]\(\.\./\.\./([^)]+)\)`).FindAllStringSubmatch(featureMap, -1) {
		linked[link[1]] = true
	}
	deps, err := exec.Command("go", "list", "-deps", "./cmd/keepmesh").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for dep := range strings.FieldsSeq(string(deps)) {
		pkg, isOurs := strings.CutPrefix(dep, module)
		if !isOurs {
			continue
		}
		dir := pkg
		for !linked[dir] && !slices.Contains(mixedDirectories, path.Dir(dir)) {
			dir = path.Dir(dir)
		}
		if !linked[dir] {
			t.Errorf("the map in docs/internals/architecture.md lacks %s; add it to the row of its feature", pkg)
		}
	}
}
