package config

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestScriptsThatControlKeepalivedAreFound(t *testing.T) {
	script := func(text string) *fstest.MapFile { return &fstest.MapFile{Mode: 0o755, Data: []byte(text)} }
	files := fstest.MapFS{
		"bin/bash":              script("\x7fELF\x00"),
		"bin/pidof":             script("\x7fELF\x00"),
		"etc/k/stops":           script("#!/bin/sh\npidof nginx && exit 0\nsystemctl stop keepalived\n"),
		"etc/k/bare":            script("killall keepalived\n"),
		"etc/k/calls":           script("#!/bin/sh\n. $(dirname $0)/lib.sh\n/etc/k/calls\n"),
		"etc/k/lib.sh":          {Data: []byte("\ndie() { pkill keepalived; }\n")},
		"etc/k/both":            script("#!/bin/sh\nsystemctl stop keepalived\nsystemctl stop keepmesh\n"),
		"etc/k/harmless":        script("#!/bin/sh\ngrep -q stop /etc/k/log\n/etc/init.d/keepalived status\n"),
		"etc/k/log":             {Data: []byte("systemctl stop keepalived\n")},
		"etc/init.d/keepalived": script("#!/bin/sh\nkillall keepalived\n"),
	}
	check := func(command string) string { return "vrrp_script chk {\n script \"" + command + "\"\n}\n" }
	const instance = "vrrp_instance VI {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
	for text, want := range map[string]string{
		check("/etc/k/stops"):                           "/etc/k/stops:3 stops keepalived, which has no effect on keepmesh, so the addresses would stay on this node; use `exit 1`",
		check("/bin/bash /etc/k/stops"):                 "/etc/k/stops:3 stops",
		check("/etc/k/bare"):                            "/etc/k/bare:1 stops",
		check("/etc/k/calls"):                           "/etc/k/lib.sh:2 stops",
		check("pidof nginx || service keepalived stop"): "the command stops",
		check("/etc/k/both"):                            "",
		check("/etc/k/harmless"):                        "",
		"virtual_server 10.0.0.1 80 {\n real_server 10.0.0.2 80 {\n notify_down /etc/k/stops\n }\n}\n": "use `systemctl stop keepmesh`",
	} {
		for _, ownName := range []bool{true, false} {
			b := Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text + instance}}}
			_, problems := Load(b, Options{Scripts: files, OwnName: ownName})
			var got []string
			for _, p := range problems {
				if p.Severity == Warning && strings.Contains(p.Message, "no effect on keepmesh") {
					got = append(got, p.Message+"; "+p.Hint)
				}
			}
			expected := want != "" && ownName
			if expected && (len(got) != 1 || !strings.Contains(got[0], want)) || !expected && len(got) > 0 {
				t.Errorf("OwnName %t:\n%sgot %q, want %q", ownName, text, got, want)
			}
		}
	}
}

func TestCheckThatStopsTheDaemonIsMarked(t *testing.T) {
	const text = "vrrp_script chk {\n script /check\n weight 2\n}\n" +
		"vrrp_instance VI {\n interface eth0\n virtual_router_id 1\n nopreempt\n track_script {\n chk\n }\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
	for _, c := range []struct {
		line           string
		ownName, stops bool
	}{
		{"kill $(cat /run/keepalived.pid)", false, true},
		{"kill $(cat /run/keepalived.pid)", true, false},
		{"systemctl stop keepmesh", false, true},
		{"systemctl stop keepmesh", true, true},
		{"systemctl reload keepalived", false, false},
	} {
		files := fstest.MapFS{"check": {Mode: 0o755, Data: []byte("#!/bin/sh\npidof nginx || " + c.line + "\n")}}
		cfg, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text}}}, Options{Scripts: files, OwnName: c.ownName})
		isCalledUseless := slices.ContainsFunc(problems, func(p Problem) bool { return p.Keyword == "track_script" })
		if cfg.Scripts[0].StopsDaemon != c.stops || isCalledUseless == c.stops {
			t.Errorf("%+v: StopsDaemon is %t, and the problems are %v", c, cfg.Scripts[0].StopsDaemon, problems)
		}
	}
}
