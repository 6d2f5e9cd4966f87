package config

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

// opened counts how often each file is opened.
type opened struct {
	fs.FS
	times map[string]int
}

func (o opened) Open(name string) (fs.File, error) {
	o.times[name]++
	return o.FS.Open(name)
}

// Thousands of scripts may run the same program with different arguments.
func TestProgramSharedByManyScriptsIsReadOnce(t *testing.T) {
	files := opened{fstest.MapFS{"bin/look": {Mode: 0o755, Data: []byte("[[ -f /x ]]\n")}}, map[string]int{}}
	var text strings.Builder
	for n := range 100 {
		fmt.Fprintf(&text, "vrrp_script s%d {\n script \"/bin/look %d\"\n}\n", n, n)
	}
	text.WriteString("vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n  192.0.2.1\n }\n}\n")
	_, problems := Load(bundleOf(text.String()), Options{NodeID: "x", Scripts: files})
	said := 0
	for _, p := range problems {
		if strings.Contains(p.Message, "bash syntax") {
			said++
		}
	}
	if said != 100 {
		t.Errorf("%d of 100 scripts are reported to need bash", said)
	}
	// A stat also opens the file.
	if n := files.times["bin/look"]; n > 3 {
		t.Errorf("it was opened %d times", n)
	}
}

func TestMissingInterpreterIsAWarning(t *testing.T) {
	for text, want := range map[string]string{
		"#!/bin/bash\ntrue\n": "", "#! /usr/bin/env bash\n": "", "\x7fELF\x00": "",
		"#!/bin/sh -e\n": `"/bin/sh"`, "true\n": `"/bin/sh"`, "#!/usr/bin/env python3\n": `"python3"`, "#!/bin/bash\r\n": `"/bin/bash\r"`,
	} {
		files := fstest.MapFS{"check": {Mode: 0o755, Data: []byte(text)}, "bin/bash": {Mode: 0o755}, "usr/bin/env": {Mode: 0o755}}
		c, problems := Load(bundleOf("vrrp_script c {\n script /check\n}\n"+
			"vrrp_instance VI {\n interface eth0\n virtual_router_id 5\n track_script {\n c\n }\n}\n"), Options{Scripts: files})
		got := ""
		for _, p := range problems {
			if _, rest, found := strings.Cut(p.Message, "needs the interpreter "); found {
				got, _, _ = strings.Cut(rest, ",")
			}
		}
		if got != want || len(c.Scripts) != 1 {
			t.Errorf("%q: got %q and %d scripts, want %q and 1", text, got, len(c.Scripts), want)
		}
	}
}
