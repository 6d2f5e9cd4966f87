package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func files(t *testing.T, pattern string) []string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) == 0 {
		t.Fatalf("%s: %v, %v", pattern, names, err)
	}
	return names
}

func TestRecipesLoad(t *testing.T) {
	for _, name := range files(t, "examples/*/keepalived.conf") {
		c, problems := config.Load(config.File(name), config.Options{NodeID: "lb1"})
		for _, p := range problems {
			if p.Severity != config.Note {
				t.Error(p)
			}
		}
		if c == nil || len(c.Instances) == 0 {
			t.Errorf("%s has no vrrp_instance", name)
		}
	}
}

func TestExamplesLoadOnBothNodes(t *testing.T) {
	interfaces := func() ([]string, error) { return []string{"lo", "eth0", "eth1"}, nil }
	for _, name := range files(t, "examples/*.conf") {
		var priorities []int
		for _, node := range []string{"lb1", "lb2"} {
			c, problems := config.Load(config.File(name), config.Options{NodeID: node, Interfaces: interfaces})
			for _, p := range problems {
				if keepmeshOnly := name == "examples/check-url.conf" || strings.HasSuffix(name, "-nodes.conf"); !keepmeshOnly || p.Kind != config.KindExtension {
					t.Errorf("on %s: %s", node, p)
				}
			}
			if c == nil || len(c.Instances) == 0 {
				t.Fatalf("%s on %s has no vrrp_instance", name, node)
			}
			for _, i := range c.Instances {
				if len(i.VIPs) == 0 {
					t.Errorf("%s on %s: %s has no address", name, node, i.Name)
				}
				priorities = append(priorities, i.Priority)
			}
		}
		// The parser would not report an @id line that applies to both nodes, or to neither.
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		half := len(priorities) / 2
		if strings.Contains(string(text), "priority 150") && fmt.Sprint(priorities[:half]) == fmt.Sprint(priorities[half:]) {
			t.Errorf("%s: both nodes have the priorities %v", name, priorities[:half])
		}
	}
}

func TestExampleOfAMeshLoadsOnEachNode(t *testing.T) {
	names := files(t, "examples/mesh/*.conf")
	if len(names) != 3 {
		t.Errorf("%d nodes, want 3", len(names))
	}
	seen := map[string]bool{}
	for _, name := range names {
		m, problems := config.LoadMesh(name)
		for _, p := range problems {
			t.Error(p)
		}
		if m == nil {
			t.Fatalf("%s does not load", name)
		}
		if want := strings.TrimSuffix(filepath.Base(name), ".conf"); m.NodeName != want || seen[m.Bind[0].String()] {
			t.Errorf("%s is of node %s at %s", name, m.NodeName, m.Bind[0])
		}
		seen[m.Bind[0].String()] = true
		if m.BootstrapExpect != len(names) || len(m.Join) != len(names) {
			t.Errorf("%s expects %d nodes and joins %v", name, m.BootstrapExpect, m.Join)
		}
	}
}

// unit reads the settings of a unit file, by section and name.
func unit(t *testing.T, name string) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	settings, section := map[string][]string{}, ""
	for n, line := range strings.Split(string(text), "\n") {
		key, value, ok := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[' && strings.HasSuffix(line, "]"):
			section = line[1 : len(line)-1]
		case !ok || section == "" || strings.TrimSpace(key) != key || strings.HasSuffix(line, "\\"):
			t.Errorf("%s:%d: %q is not a setting", name, n+1, line)
		default:
			settings[section+"."+key] = append(settings[section+"."+key], value)
		}
	}
	return settings
}

func TestUnitsStartReloadAndPurge(t *testing.T) {
	for name, start := range map[string]string{
		"systemd/keepmesh.service":                   "/usr/bin/keepmesh run ",
		"systemd/keepalived.service.d/keepmesh.conf": "@/usr/bin/keepmesh /usr/sbin/keepalived --dont-fork $DAEMON_ARGS $KEEPALIVED_OPTIONS",
	} {
		u := unit(t, name)
		last := func(key string) string {
			if v := u["Service."+key]; len(v) > 0 {
				return v[len(v)-1]
			}
			return ""
		}
		if got := last("ExecStart"); !strings.HasPrefix(got, start) {
			t.Errorf("%s: ExecStart=%s, want %s...", name, got, start)
		}
		for key, want := range map[string]string{"Type": "notify", "ExecReload": "/usr/bin/keepmesh reload", "KillMode": "", "OOMPolicy": "continue"} {
			if got := last(key); got != want {
				t.Errorf("%s: %s=%s, want %s", name, key, got, want)
			}
		}
		if got := last("ExecStopPost"); !strings.HasPrefix(got, "/usr/bin/keepmesh purge ") {
			t.Errorf("%s: ExecStopPost=%s", name, got)
		}
	}
}

// Scripts are children of the service and must be able to do what they can under keepalived. A unit
// may therefore have only these settings, none of which restricts a script.
func TestUnitsDoNotRestrictScripts(t *testing.T) {
	for _, name := range []string{"systemd/keepmesh.service", "systemd/keepalived.service.d/keepmesh.conf"} {
		for key := range unit(t, name) {
			setting, ofService := strings.CutPrefix(key, "Service.")
			switch setting {
			case "Type", "PIDFile", "Environment", "ExecStart", "ExecReload", "ExecStopPost", "TimeoutStopSec", "Restart", "RestartSec",
				"OOMPolicy", "OOMScoreAdjust", "RuntimeDirectory", "RuntimeDirectoryPreserve", "StateDirectory", "StateDirectoryMode", "LimitMEMLOCK":
			default:
				if ofService {
					t.Errorf("%s: %s may restrict scripts", name, key)
				}
			}
		}
	}
}

// deploy/recipes tests the effect of these settings under systemd.
func TestWitnessUnitIsConfined(t *testing.T) {
	settings := unit(t, "systemd/keepmesh-witness@.service")
	for key, want := range map[string]string{
		"User":                  "keepmesh-w-%i",
		"NoNewPrivileges":       "yes",
		"CapabilityBoundingSet": "CAP_NET_ADMIN CAP_NET_RAW CAP_SYS_NICE CAP_IPC_LOCK",
		"ProtectSystem":         "strict",
		"TemporaryFileSystem":   "/etc/keepmesh:ro /var/lib/keepmesh:ro /run/keepmesh:ro",
		"BindPaths":             "/etc/keepmesh/witness/%i /var/lib/keepmesh/witness/%i /run/keepmesh/witness/%i",
	} {
		if got := strings.Join(settings["Service."+key], " "); got != want {
			t.Errorf("got %s=%s, want %s", key, got, want)
		}
	}
}
