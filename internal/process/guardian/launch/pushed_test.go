package launch

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// pushedNode is a loader with a data_dir for pushed versions.
type pushedNode struct {
	*loader
	t    *testing.T
	dir  string
	disk configstore.Disk
}

// withCommands has one command of each kind that the guardian passes on.
var withCommands = "global_defs {\n dynamic_interfaces\n startup_script /bin/true\n}\nvrrp_script S {\n script /bin/true\n}\n" +
	strings.Replace(instance, "%s", "notify /bin/true\n track_script {\n S\n }", 1)

func newPushedNode(t *testing.T, setting string) *pushedNode {
	n := &pushedNode{loader: loaderFor(t, withCommands, "x"), t: t, dir: t.TempDir()}
	n.again, n.disk = make(chan struct{}, 1), configstore.In(n.dir)
	n.setMesh(setting)
	return n
}

func (n *pushedNode) setMesh(setting string) {
	text := strings.Replace(meshText, "%s", "data_dir "+n.dir+"\n"+setting, 1)
	if err := os.WriteFile(n.opt.MeshFile, []byte(text), 0o644); err != nil {
		n.t.Fatal(err)
	}
}

func (n *pushedNode) store(version uint64, text string, onTrial bool) {
	b := &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}
	if err := errors.Join(n.disk.Save(version, b), n.disk.Update(func(j *configstore.Journal) error {
		if onTrial {
			return j.Try("push", version, clock.Now().In(time.Hour))
		}
		j.Version, j.Trial = version, nil
		return nil
	})); err != nil {
		n.t.Fatal(err)
	}
}

// expect loads the configuration, and checks that the instance runs with all commands or with none.
func (n *pushedNode) expect(step string, running *guardian.Version, commands bool) *guardian.Version {
	n.t.Helper()
	v, err := n.load(running)
	if err != nil || len(v.VRRP.Instances) != 1 {
		n.t.Fatalf("%s: %v, %+v", step, err, v)
	}
	got := []bool{v.Startup != nil, len(v.Control.Scripts) > 0, v.Control.Hooks[0].Any != nil}
	alarm := slices.ContainsFunc(v.Control.Defects, func(d settings.Defect) bool { return strings.Contains(d.Text, "pushed_commands") })
	if slices.Contains(got, !commands) || alarm == commands {
		n.t.Errorf("%s: commands %v, want %t; defects %v", step, got, commands, v.Control.Defects)
	}
	return v
}

func TestPushedCommandsAtStartupAndReload(t *testing.T) {
	n := newPushedNode(t, "pushed_commands none")
	v := n.expect("the node's own file", nil, true)
	n.store(1, withCommands, true)
	if _, err := n.load(v); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "lb1 refuses to run /bin/true") {
		t.Errorf("a trial that skipped validation: %v", err)
	}
	n.store(1, withCommands, false)
	if v = n.expect("a version that was kept meanwhile", v, false); len(v.Mistakes) > 0 {
		t.Errorf("adopting it fails: %v", v.Mistakes)
	}
	v = n.expect("startup", nil, false)
	n.setMesh("pushed_commands any")
	v = n.expect("a reload that lifts the restriction", v, true)
	n.setMesh("pushed_commands " + n.dir)
	v = n.expect("a reload that restricts", v, false)
	n.store(2, strings.Replace(withCommands, "10.0.0.100", "10.0.0.1OO", 1), false)
	n.expect("an error that keeps parts of the previous version", v, false)
	n.store(3, withCommands, false)
	n.setMesh("pushed_comands none")
	n.expect("startup with a damaged mesh.conf", nil, false)
}

func TestRefusedInitFileIsNotWritten(t *testing.T) {
	n := newPushedNode(t, "pushed_commands none")
	file := filepath.Join(n.dir, "tracked")
	n.store(1, "track_file F {\n file "+file+"\n init_file 1\n}\n", false)
	for _, written := range []bool{false, true} {
		if _, err := n.load(nil); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(file); (err == nil) != written {
			t.Errorf("want written %t: %v", written, err)
		}
		n.setMesh("")
	}
}

func TestWitnessIgnoresPushedStaticsAndServers(t *testing.T) {
	text := withCommands + "static_ipaddress {\n 10.0.0.7/24 dev lo\n}\nvirtual_server 10.0.0.100 80 {\n protocol TCP\n real_server 10.0.1.1 80 {\n }\n}\n"
	for role, applies := range map[string]bool{"voter": true, "witness": false} {
		n := newPushedNode(t, "role "+role)
		n.store(1, text, false)
		v, err := n.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := []bool{len(v.VRRP.Static.Addresses) > 0, v.Control.LVS.Wanted, !v.Control.LVS.Off, len(v.Control.Scripts) > 0}; slices.Contains(got, !applies) {
			t.Errorf("%s: %v, want %t", role, got, applies)
		}
	}
}

func TestWitnessIgnoresAPushedMetricsListen(t *testing.T) {
	for setting, want := range map[string]string{
		"":                            "0.0.0.0:7981",
		"metrics_listen 0.0.0.0:9000": "0.0.0.0:9000",
		"role witness":                "invalid AddrPort",
		"role witness\nmetrics_listen 0.0.0.0:9000": "0.0.0.0:9000",
	} {
		n := newPushedNode(t, setting)
		n.store(1, "global_defs {\n metrics_listen 0.0.0.0:7981\n}\n", false)
		v, err := n.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := v.Control.Metrics.String(); got != want {
			t.Errorf("%q: got %s, want %s", setting, got, want)
		}
	}
}
