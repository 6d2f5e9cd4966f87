package repotest

import (
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// These tests check the rule for the directory daemon in CONTRIBUTING.md.

// exposedByClient are the packages below daemon whose types the public API exposes. Their import
// paths are a part of that API, so they stay where they are.
var exposedByClient = []string{"effects", "events", "failover", "inforce", "ipc", "preflight", "rollout", "status", "versions", "vrids"}

// processes are the directories of the daemon's three processes.
var processes = []string{"daemon/guardian", "daemon/vrrpd", "daemon/control"}

// importsByPackage returns the direct imports of each package, with paths relative to the module.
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
	if len(imports["daemon/control"]) == 0 {
		t.Fatalf("the listing lacks daemon/control:\n%s", out)
	}
	return imports
}

func TestPackageOfOneProcessIsInItsDirectory(t *testing.T) {
	t.Chdir(root)
	users := map[string][]string{}
	for pkg, imports := range importsByPackage(t) {
		for _, dep := range imports {
			users[dep] = append(users[dep], pkg)
		}
	}
	for pkg, by := range users {
		name, inDaemon := strings.CutPrefix(pkg, "daemon/")
		if !inDaemon || within(name, "core") || slices.Contains(exposedByClient, name) {
			continue
		}
		for _, process := range processes {
			foreign := func(user string) bool { return !within(user, process) }
			if !within(pkg, process) && !slices.ContainsFunc(by, foreign) {
				t.Errorf("only %s uses %s: move it to %[1]s/%[3]s", process, pkg, path.Base(pkg))
			}
		}
	}
}

func TestCoresArePure(t *testing.T) {
	t.Chdir(root)
	impure := []string{"os", "net", "net/http", "syscall", "sync", "sync/atomic", "context", "log/slog", "crypto/rand"}
	for pkg, imports := range importsByPackage(t) {
		if !within(pkg, "daemon/core") {
			continue
		}
		if name, r, _ := ruleFor(pkg); name != pkg || !slices.Contains(r.may, "stdlib") {
			t.Errorf("%s needs its own rule in imports_test.go, which starts with \"stdlib\"", pkg)
		}
		for _, dep := range imports {
			if slices.Contains(impure, dep) {
				t.Errorf("%s imports %s: a core does no I/O and takes no lock, so move that to its service", pkg, dep)
			}
		}
	}
}

// A package that the import table restricts to the standard library is a core. It may also be internal to
// its process, so that its import path is no promise.
func TestCoresAreInOnePlace(t *testing.T) {
	t.Chdir(root)
	const providerInterface = "daemon/control/cloud/provider" // types only
	for pkg, r := range rules {
		isCore := within(pkg, "daemon") && slices.Contains(r.may, "stdlib") && pkg != providerInterface
		if isCore && path.Dir(pkg) != "daemon/core" && path.Base(path.Dir(pkg)) != "internal" {
			t.Errorf("%s is pure: move it to daemon/core/%s", pkg, path.Base(pkg))
		}
	}
}
