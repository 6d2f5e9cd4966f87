package main

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/keepmesh/keepmesh/config"
)

// workingFile has a script check and a notify script. Like most files, it names no user for them.
const workingFile = `vrrp_script own_check {
    script /usr/local/bin/own-script
}
vrrp_instance VI_own {
    interface eth0
    virtual_router_id 250
    virtual_ipaddress {
        10.0.0.250/24
    }
    track_script {
        own_check
    }
    notify_master /usr/local/bin/own-script
}
`

// Operators add an example to their own file. One that changes the rules for all scripts, as
// enable_script_security does, could disable theirs.
func TestExamplesKeepTheScriptsOfAWorkingFile(t *testing.T) {
	for _, d := range documents(t) {
		for _, b := range d.blocks {
			if b.kind != "conf" {
				continue
			}
			if lost := scriptsLostBetween(b.text, ""); len(lost) > 0 {
				t.Errorf("%s:%d, added at the top: %s", d.name, b.line, strings.Join(lost, "; "))
			}
			if lost := scriptsLostBetween("", b.text); len(lost) > 0 {
				t.Errorf("%s:%d, added at the end: %s", d.name, b.line, strings.Join(lost, "; "))
			}
		}
	}
}

// scriptsLostBetween loads workingFile between two texts, on a host whose only user is root. It
// returns the reasons why a script of workingFile would not run.
func scriptsLostBetween(before, after string) (lost []string) {
	const name = "keepalived.conf"
	source := config.Bundle{Name: name, Files: []config.BundleFile{{Path: name, Text: before + workingFile + after}}}
	cfg, problems := config.Load(source, config.Options{
		NodeID:  "lb1",
		Scripts: fstest.MapFS{"usr/local/bin/own-script": {Data: []byte("#!/bin/sh\n"), Mode: 0o755, Sys: &syscall.Stat_t{}}},
		User: func(user, _ string) error {
			if user != "root" {
				return fmt.Errorf("there is no user %s", user)
			}
			return nil
		},
	})
	for _, p := range problems {
		line := int(p.Pos.Line) - strings.Count(before, "\n")
		isInWorkingFile := line >= 1 && line <= strings.Count(workingFile, "\n")
		if isInWorkingFile && p.Severity == config.Error {
			lost = append(lost, p.String())
		}
	}
	at := slices.IndexFunc(cfg.Instances, func(i *config.Instance) bool { return i.Name == "VI_own" })
	if at < 0 {
		return append(lost, "the instance is gone")
	}
	if len(cfg.Instances[at].TrackScripts) == 0 {
		lost = append(lost, "the check is gone")
	}
	if cfg.Instances[at].Notify.Master == nil {
		lost = append(lost, "the notify script is gone")
	}
	return lost
}
