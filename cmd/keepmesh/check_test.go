package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestCheckKnowsTheEngineAndTheMachine(t *testing.T) {
	dir := t.TempDir()
	service := func(regex string) string {
		return "virtual_server 10.0.0.1 80 {\nlvs_sched rr\nlvs_method NAT\nprotocol TCP\nreal_server 10.0.1.1 80 {\nHTTP_GET {\nurl {\npath /\nregex \"" + regex + "\"\n}\n}\n}\n}\n"
	}
	for name, c := range map[string]struct {
		text string
		code int
		want string
	}{
		"a recursive regex": {service("(?R)"), 2, ":9:7: virtual_server 10.0.0.1 80 > real_server 10.0.1.1 80 > HTTP_GET > url: regex: cannot be used"},
		"a plain regex":     {service("fo+ bar$"), 0, "0 errors, 0 warnings, 0 notes"},
		"what keepalived does otherwise": {"global_defs {\n    reload_check_config\n}\n", 0,
			":2:5: reload_check_config: applies only to reloads; keepalived also refuses to start if there is any warning\n0 errors, 0 warnings, 0 notes"},
		"a mesh.conf without its key": {"mesh {\ncluster_name edge\nbind 127.0.0.1\nencrypt_key_file " + dir + "/none\ndata_dir " + dir + "\n}\n", 2,
			":4:1: mesh: encrypt_key_file: " + dir + "/none does not exist"},
	} {
		file := filepath.Join(dir, "file.conf")
		if err := os.WriteFile(file, []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		cmd := checkCommand()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetOut(&out)
		cmd.SetArgs([]string{file})
		code := 0
		if end, ok := errors.AsType[exitError](cmd.Execute()); ok {
			code = end.code
		}
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: code %d, want %d with %q in\n%s", name, code, c.code, c.want, out.String())
		}
	}
}

// Ansible validates an executable temporary file, and treats every exit code but 0 as a failure.
func TestCheckValidatesForConfigurationManagement(t *testing.T) {
	const warning = "global_defs {\n    router_id a\n    router_id b c\n}\n"
	for _, c := range []struct {
		name, text string
		flags      []string
		code       int
	}{
		{"clean", "global_defs {\n}\n", nil, 0},
		{"a warning", warning, nil, 1},
		{"an allowed warning", warning, []string{"--allow-warnings"}, 0},
		{"an error", "vrrp_instance VI {\ninterface lo\n}\n", []string{"--allow-warnings"}, 2},
	} {
		file := filepath.Join(t.TempDir(), "source")
		if err := os.WriteFile(file, []byte(c.text), 0o700); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		cmd := checkCommand()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetOut(&out)
		cmd.SetArgs(append(c.flags, file))
		end, _ := errors.AsType[exitError](cmd.Execute())
		if end.code != c.code || !strings.Contains(out.String(), "the file is executable") {
			t.Errorf("%s: code %d, want %d and a note about the mode:\n%s", c.name, end.code, c.code, out.String())
		}
	}
}

func TestCheckFindsAScriptThatStopsKeepalived(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir) // no systemctl, so no drop-in
	script, file := filepath.Join(dir, "chk.sh"), filepath.Join(dir, "keepalived.conf")
	text := "vrrp_script chk {\nscript " + script + "\n}\nvrrp_instance VI {\ninterface lo\nvirtual_router_id 1\ntrack_script {\nchk\n}\n}\n"
	if err := errors.Join(os.WriteFile(script, []byte("#!/bin/sh\nkillall keepalived\n"), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	cmd := checkCommand()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetOut(&out)
	cmd.SetArgs([]string{file})
	if err := cmd.Execute(); err == nil || !strings.Contains(out.String(), script+":2 stops keepalived") {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestCheckReadsStandardInput(t *testing.T) {
	for text, want := range map[string]string{"global_defs {\n}\n": "0 errors", "mesh {\nbogus 1\n}\n": "stdin:2"} {
		var out bytes.Buffer
		cmd := checkCommand()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetIn(strings.NewReader(text))
		cmd.SetOut(&out)
		cmd.SetArgs([]string{"-"})
		if err := cmd.Execute(); !strings.Contains(out.String(), want) {
			t.Errorf("%q: got %v and %s", text, err, &out)
		}
	}
}

func TestCheckIsQuietOnARunnerThatHasKeepalived(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	file := filepath.Join(dir, "keepalived.conf")
	text := "vrrp_instance VI {\ninterface lo\nvirtual_router_id 1\nfencing_policy quorum\nvirtual_ipaddress {\n10.0.0.100\n}\n}\n"
	program := "#!/bin/sh\necho 'Keepalived v2.2.7 (01/16,2022)'\n"
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "keepalived"), []byte(program), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	cmd := checkCommand()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetOut(&out)
	cmd.SetArgs([]string{file})
	if err := cmd.Execute(); strings.Contains(out.String(), "extension") || out.Len() == 0 {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestExtensionsAreNotedInTheFilesOfKeepalived(t *testing.T) {
	installed := config.Release{2, 2, 7}
	for _, c := range []struct {
		file string
		opt  config.Options
		want bool
	}{
		{config.DefaultFile, config.Options{Keepalived: installed}, true},
		{"/etc/keepalived/conf.d/web.conf", config.Options{Keepalived: installed}, true},
		{config.DefaultFile, config.Options{}, false},
		{config.DefaultFile, config.Options{Keepalived: installed, Mesh: &config.Mesh{}}, false},
		{"/builds/etc/keepalived/keepalived.conf", config.Options{Keepalived: installed}, false},
	} {
		if got := isForKeepalived(c.file, &c.opt); got != c.want {
			t.Errorf("%s with keepalived %v and the mesh %v: got %t", c.file, c.opt.Keepalived, c.opt.Mesh, got)
		}
	}
}
