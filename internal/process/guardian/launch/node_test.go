package launch

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

func TestExitCodesMatchKeepalived(t *testing.T) {
	for err, want := range map[error]int{
		nil: 0, errors.New("x"): 1, fmt.Errorf("a: %w", ErrConfig): 2, fmt.Errorf("b: %w", ErrPermission): 4, fmt.Errorf("c: %w", ErrNoConfig): 6,
	} {
		if got := ExitCode(err); got != want {
			t.Errorf("%v gives %d, want %d", err, got, want)
		}
	}
}

func loaderFor(t *testing.T, conf, mesh string) *loader {
	t.Helper()
	dir := t.TempDir()
	l := &loader{log: slog.New(slog.DiscardHandler), opt: Options{ConfigFile: filepath.Join(dir, "k.conf"), RunDir: dir}}
	if err := os.WriteFile(l.opt.ConfigFile, []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	if mesh != "" {
		l.opt.MeshFile = filepath.Join(dir, "mesh.conf")
		if err := os.WriteFile(l.opt.MeshFile, []byte(mesh), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

const instance = `
vrrp_instance VI_1 {
    interface lo9
    virtual_router_id 51
    %s
    virtual_ipaddress { 
        10.0.0.100
    }
}
`

// A configuration with which the daemon starts also reloads: errors that the running configuration
// already has remove nothing.
func TestConfigurationThatStartsAlsoReloads(t *testing.T) {
	files, err := filepath.Glob("../../../../config/testdata/corpus/*.conf")
	if err != nil || len(files) < 50 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	loaded, complaints := 0, 0
	for _, file := range files {
		l := loaderFor(t, "", "")
		l.opt.ConfigFile = file
		running, err := l.load(nil)
		if err != nil {
			continue // keepalived does not start with it either
		}
		loaded++
		complaints += len(running.Known)
		next, err := l.load(running)
		if err != nil || len(next.Mistakes) != len(running.Mistakes) || len(next.VRRP.Instances) != len(running.VRRP.Instances) {
			t.Errorf("%s: %v, %d instances after %d, errors %q", file, err, len(next.VRRP.Instances), len(running.VRRP.Instances), next.Mistakes)
		}
	}
	if loaded < 50 || complaints < 50 {
		t.Errorf("only %d configurations with %d errors started", loaded, complaints)
	}
}

const service = "virtual_server 10.0.0.1 80 {\n protocol TCP\n lvs_method NAT\n%s}\n"

// A reload error that would remove a server is reported until it is fixed, and the effective
// configuration is passed on as text.
func TestReloadKeepsWhatAnErrorWouldRemove(t *testing.T) {
	l := loaderFor(t, fmt.Sprintf(service, " real_server 10.9.0.1 80 {\n }\n real_server 10.9.0.2 80 {\n }\n"), "")
	again := func(running *guardian.Version, inside string) *guardian.Version {
		t.Helper()
		if err := os.WriteFile(l.opt.ConfigFile, []byte(fmt.Sprintf(service, inside)), 0o644); err != nil {
			t.Fatal(err)
		}
		v, err := l.load(running)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	v, err := l.load(nil)
	if err != nil {
		t.Fatal(err)
	}
	const misspelt = " real_server 10.9.0.1 80 {\n }\n real_sever 10.9.0.2 80 {\n }\n"
	for range 2 {
		v = again(v, misspelt)
		if len(v.Mistakes) != 1 || !strings.Contains(v.Mistakes[0].Text, "k.conf:6:") || !strings.Contains(v.Control.Effective().Files[0].Text, "real_server 10.9.0.2 80") {
			t.Errorf("errors %q, effective configuration:\n%s", v.Mistakes, v.Control.Effective().Files[0].Text)
		}
	}
	v = again(v, " real_server 10.9.0.1 80 {\n }\n")
	if len(v.Mistakes) != 0 || strings.Contains(v.Control.Effective().Files[0].Text, "10.9.0.2") {
		t.Errorf("once fixed: %q, effective configuration:\n%s", v.Mistakes, v.Control.Effective().Files[0].Text)
	}
	if err := os.WriteFile(l.opt.ConfigFile, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := l.load(v); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "is missing or empty") {
		t.Errorf("an empty file: %v", err)
	}
}

// An error that the file already had at startup is reported on every reload until it is fixed.
func TestReloadReportsAnErrorFromStartup(t *testing.T) {
	right := strings.Replace(instance, "%s", "", 1)
	for word, c := range map[string]struct{ wrong, told, line string }{
		"virtual_ipaddress": {"virtual_ipadress", "VI_1 stays in FAULT", "k.conf:6:"},
		"virtual_router_id": {"virtual_routr_id", "virtual_router_id: is missing, the instance is ignored", "k.conf:2:"},
	} {
		l := loaderFor(t, strings.Replace(right, word, c.wrong, 1), "")
		v, err := l.load(nil)
		for range 2 {
			if err != nil || len(v.Mistakes) != 1 || !strings.Contains(v.Mistakes[0].Text, c.told) || !strings.Contains(v.Mistakes[0].Text, c.line) {
				t.Fatalf("%s: %v, errors %q", c.wrong, err, v.Mistakes)
			}
			v, err = l.load(v)
		}
		if err := os.WriteFile(l.opt.ConfigFile, []byte(right), 0o644); err != nil {
			t.Fatal(err)
		}
		if v, err = l.load(v); err != nil || len(v.Mistakes) != 0 {
			t.Errorf("once fixed: %v, %q", err, v.Mistakes)
		}
	}
}

func TestMissingInterfaceMayComeLater(t *testing.T) {
	l := loaderFor(t, strings.Replace(instance, "%s", "", 1), "")
	for _, running := range []*guardian.Version{nil, {}} {
		v, err := l.load(running)
		if err != nil || len(v.VRRP.Instances) != 1 {
			t.Errorf("reload %v: %v", running != nil, err)
		}
	}
}

func TestMissingFileIsNamed(t *testing.T) {
	l := loaderFor(t, "", "")
	l.opt.ConfigFile += ".gone"
	if _, err := l.load(nil); !errors.Is(err, ErrNoConfig) || strings.Count(err.Error(), ".gone") != 1 {
		t.Errorf("%v", err)
	}
}

const meshText = "mesh {\n cluster_name edge\n node_name lb1\n bind 10.0.0.11\n join { 10.0.0.11 }\n encrypt_key_file /k\n %s\n}\n"

// meshIn returns a mesh.conf with more lines, whose data_dir is not that of this machine.
func meshIn(dataDir, lines string) string {
	return fmt.Sprintf(meshText, "data_dir "+dataDir+"\n "+lines)
}

func TestWitnessRunsNoInstance(t *testing.T) {
	l := loaderFor(t, strings.Replace(instance, "%s", "", 1), meshIn(t.TempDir(), "role witness"))
	v, err := l.load(nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(v.VRRP.Instances) != 0 || len(v.VRRP.Router.Instances) != 0 || v.Control.Mesh == nil {
		t.Errorf("%d instances, mesh %v", len(v.VRRP.Instances), v.Control.Mesh)
	}
}

// At startup, an error in mesh.conf disables only the mesh. On a reload, the running mesh stays.
// Once the file is fixed, a reload is requested.
func TestErrorInMeshFile(t *testing.T) {
	dataDir := t.TempDir()
	l := loaderFor(t, strings.Replace(instance, "%s", "", 1), meshIn(dataDir, "fencing { policy most }"))
	l.again = wakeup.New()
	v, err := l.load(nil)
	if err != nil || len(v.VRRP.Instances) != 1 || !strings.Contains(v.Control.Mesh.Fault, "most") {
		t.Fatalf("%v, %+v", err, v)
	}
	if err := os.WriteFile(l.opt.MeshFile, []byte(meshIn(dataDir, "")), 0o644); err != nil {
		t.Fatal(err)
	}
	<-l.again
	v, err = l.load(v)
	if err != nil || v.Control.Mesh.Fault != "" {
		t.Fatalf("%v, %+v", err, v)
	}
	if err := os.WriteFile(l.opt.MeshFile, []byte("mesh {\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := l.load(v); !errors.Is(err, ErrConfig) {
		t.Errorf("a reload with an error: %v", err)
	}
}

// On a node that runs a pushed version, the node's own file differs from it. That must not block a
// reload for a change in mesh.conf.
func TestMeshFileIsReadAgainUnderAPushedVersion(t *testing.T) {
	own := strings.Replace(instance, "%s", "", 1)
	l := loaderFor(t, own, "")
	l.again = wakeup.New()
	dir := t.TempDir()
	mesh := func(more string) {
		if err := os.WriteFile(l.opt.MeshFile, []byte(strings.Replace(meshText, "%s", "data_dir "+dir+"\n "+more, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	l.opt.MeshFile = filepath.Join(dir, "mesh.conf")
	mesh("fencing { policy most }")
	pushed := &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: own + "vrrp_script x {\n script /bin/true\n}\n"}}}
	disk := configstore.In(dir)
	err := errors.Join(disk.Save(2, pushed), disk.Update(func(j *configstore.Journal) error { j.Version = 2; return nil }))
	if err != nil {
		t.Fatal(err)
	}
	v, err := l.load(nil)
	if err != nil || v.Control.Mesh.Fault == "" || v.Control.InForce.Version != 2 {
		t.Fatalf("%v, %+v", err, v)
	}
	mesh("")
	if v, err = l.load(v); err != nil || v.Control.Mesh.Fault != "" {
		t.Fatalf("once fixed: %v", err)
	}
	if _, err := l.load(v); err != nil {
		t.Errorf("a reload with an unedited own file: got %v, want no error", err)
	}
	if err := os.WriteFile(l.opt.ConfigFile, []byte(strings.Replace(instance, "%s", "advert_int 2", 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := l.load(v); !errors.Is(err, ErrConfig) {
		t.Errorf("a reload with an edited own file: got %v, want a refusal", err)
	}
	mesh("fencing { policy quorum }")
	if _, err = l.load(v); err != nil {
		t.Errorf("another policy: %v", err)
	}
}

func TestFirstPrefersAnErrorToANote(t *testing.T) {
	note := config.Problem{Severity: config.Note, Message: "a note"}
	early := config.Problem{Severity: config.Error, Message: "the first error"}
	late := config.Problem{Severity: config.Error, Message: "the second error"}
	for want, problems := range map[string][]config.Problem{
		early.Message:     {note, early, late},
		note.Message:      {note, {Severity: config.Note, Message: "another note"}},
		"no reason known": nil,
	} {
		if got := first(problems).Message; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestChildWaitTimeReachesTheGuardian(t *testing.T) {
	for text, want := range map[string]time.Duration{"": 5 * time.Second, "child_wait_time 17\n": 17 * time.Second} {
		v, err := loaderFor(t, text+strings.Replace(instance, "%s", "", 1), "").load(nil)
		if err != nil || v.ChildWait != want {
			t.Errorf("%q: %v, %v; want %v", text, v.ChildWait, err, want)
		}
	}
}
