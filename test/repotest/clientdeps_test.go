package repotest

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// clientModules are the only other modules that a program links by importing daemon/client, each
// with the released type that needs it. Raft, bbolt, memberlist and eBPF are not among them.
var clientModules = map[string]string{
	"github.com/vishvananda/netlink": "config.Bundle and preflight.Verdict are in packages that also read links and routes",
	"github.com/vishvananda/netns":   "netlink imports it",
	"golang.org/x/net":               "preflight.Verdict and vrids.Known are in packages that also set classic socket filters",
	"golang.org/x/sys":               "most packages with exposed types also make system calls",
	"golang.org/x/text":              "config.Bundle is in the package that also decodes UTF-16",
}

func TestClientLinksOnlyTheModulesThatItsTypesNeed(t *testing.T) {
	t.Chdir(root)
	const format = `{{with .Module}}{{.Path}}{{else}}std{{end}} {{.ImportPath}} {{join .Imports " "}}`
	out, err := exec.Command("go", "list", "-deps", "-f", format, "./daemon/client").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	ours := strings.TrimSuffix(module, "/")
	moduleOf := map[string]string{}
	var linked []string
	for line := range strings.Lines(string(out)) { // a package follows all that it imports
		fields := strings.Fields(line)
		owner, pkg := fields[0], fields[1]
		moduleOf[pkg] = owner
		linked = append(linked, owner)
		if owner != ours {
			continue
		}
		for _, dep := range fields[2:] {
			other := moduleOf[dep]
			if other != ours && other != "std" && clientModules[other] == "" {
				t.Errorf("daemon/client links %s through %s: move the code that needs it to a package that the client does not import",
					dep, strings.TrimPrefix(pkg, module))
			}
		}
	}
	for name := range clientModules {
		if !slices.Contains(linked, name) {
			t.Errorf("daemon/client no longer links %s: remove it from clientModules", name)
		}
	}
}
