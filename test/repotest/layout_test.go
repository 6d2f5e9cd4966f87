package repotest

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// These tests check the rules of the layout in CONTRIBUTING.md.

// importable are the product's packages that other modules can import. This list may only get shorter.
var importable = []string{
	// The public packages of doc.go.
	"checks", "config", "consensus", "daemon/client", "lvs", "mesh", "netif", "vrrp", "vrrp/packet",
	// Those whose types they expose.
	"daemon/events", "daemon/failover", "daemon/ipc", "daemon/preflight", "daemon/status", "daemon/versions", "daemon/vrids",
	"mesh/capability", "mesh/link", "reasoncode",
	// Parts of the engines.
	"checks/bfd", "checks/bfd/udp", "checks/grace", "checks/probe", "checks/share", "lvs/ipvs", "lvs/ipvs/vmtest",
	"netif/plan", "vrrp/senders", "vrrp/speaker", "vrrp/vrrptest",
	// Only a package comment.
	"daemon",
	// The program.
	"cmd/keepmesh",
}

// notTheProduct are the folders whose packages only test, measure or deploy the product.
var notTheProduct = []string{"deploy", "lab", "test"}

// importsByPackage returns the direct imports of each package below the root, with paths relative to the module.
func importsByPackage(t *testing.T) map[string][]string {
	t.Helper()
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	imports := map[string][]string{}
	for line := range strings.Lines(strings.ReplaceAll(string(out), module, "")) {
		paths := strings.Fields(line)
		imports[paths[0]] = paths[1:]
	}
	delete(imports, strings.TrimSuffix(module, "/"))
	if len(imports["internal/process/control"]) == 0 {
		t.Fatalf("the listing lacks the control process:\n%s", out)
	}
	return imports
}

// folderOf returns a package's top-level folder, or its folder directly below internal.
func folderOf(pkg string) string {
	parts := strings.Split(pkg, "/")
	if parts[0] == "internal" {
		return "internal/" + parts[1]
	}
	return parts[0]
}

func TestNewPackagesAreInternal(t *testing.T) {
	t.Chdir(root)
	imports := importsByPackage(t)
	for pkg := range imports {
		isInternal := slices.Contains(strings.Split(pkg, "/"), "internal")
		if !isInternal && !slices.Contains(notTheProduct, folderOf(pkg)) && !slices.Contains(importable, pkg) {
			t.Errorf("other modules can import %s; move it below internal, into its feature's folder", pkg)
		}
	}
	for _, pkg := range importable {
		if _, exists := imports[pkg]; !exists {
			t.Errorf("%s no longer exists; remove it from importable", pkg)
		}
	}
}

func TestFoldersFormNoCycle(t *testing.T) {
	t.Chdir(root)
	imports := importsByPackage(t)
	uses := map[string]map[string]string{} // for two folders, an import that connects them
	for pkg, deps := range imports {
		from := folderOf(pkg)
		if uses[from] == nil {
			uses[from] = map[string]string{}
		}
		for _, dep := range deps {
			if _, isOurs := imports[dep]; isOurs && folderOf(dep) != from {
				uses[from][folderOf(dep)] = pkg + " imports " + dep
			}
		}
	}
	isDone := map[string]bool{}
	var visit func(folders, steps []string)
	visit = func(folders, steps []string) {
		from := folders[len(folders)-1]
		for _, to := range slices.Sorted(maps.Keys(uses[from])) {
			longer := append(slices.Clone(steps), uses[from][to])
			if at := slices.Index(folders, to); at >= 0 {
				t.Errorf("the folders form a cycle: %s", strings.Join(longer[at:], "; "))
			} else if !isDone[to] {
				visit(append(slices.Clone(folders), to), longer)
			}
		}
		isDone[from] = true
	}
	for _, folder := range slices.Sorted(maps.Keys(uses)) {
		if !isDone[folder] {
			visit([]string{folder}, nil)
		}
	}
}

func TestEveryFeatureHasAnOverview(t *testing.T) {
	t.Chdir(root)
	entries, err := os.ReadDir("internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		name := filepath.Join("internal", entry.Name(), "doc.go")
		text, err := os.ReadFile(name)
		if err != nil {
			t.Errorf("%v; add a doc.go that says what the feature does, and in which order to read it", err)
		} else if !strings.HasPrefix(string(text), "// Package "+entry.Name()+" ") {
			t.Errorf("%s does not begin with the package comment; move that comment there", name)
		}
	}
}
