package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

func TestProfilesAndProcessMetrics(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, expect: 1})
	m := f.node(1)
	f.start(m)
	f.holds(fleetVIP, "n1")
	f.cluster(m, "be a cluster of one", func(s *statusOf) bool { return s.Quorum.Have })
	const socket = "curl -si --noproxy localhost --unix-socket " + lab.RunDir + "/api.sock http://localhost"
	for command, want := range map[string]string{
		socket + "/debug/pprof/heap?debug=1":                                  `heap profile: .* @ heap/[1-9]`, // the sampling rate; a small heap may have no sample
		socket + "/debug/pprof/goroutine?debug=2":                             `goroutine 1 `,
		socket + "/debug/pprof/cmdline":                                       `404 Not Found`,
		socket + "/metrics":                                                   `(?s)(process_resident_memory_bytes.process="\w+". [1-9].*){3}(process_open_fds.process="\w+". [1-9].*){3}`,
		"curl -si --noproxy 127.0.0.1 http://127.0.0.1:7980/debug/pprof/heap": `^HTTP/1.1 40[134]`,
	} {
		if got := f.run(m.Host, strings.Fields(command)...).Stdout; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %.2000q, want %s", command, got, want)
		}
	}
}

// The output of a notify script is quoted when it fails, and stays writable after a restart.
func TestOutputOfNotifyScripts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	const printLater = "until [ -e /run/go ]; do sleep 0.1; done; echo output && echo survived >> /run/result"
	w.write(h, "/run/fails", 0o755, "#!/bin/sh\n("+printLater+") &\necho first; echo no such table >&2; exit 2\n")
	p := w.keepmesh(h, quick("A", 51, 100, "notify_master /run/fails", "10.9.0.100"))
	w.says(p, `failed \(exit 2\) with the output .{1,2}no such table`)
	w.run(h, binary, "restart")
	w.write(h, "/run/go", 0o644, "")
	w.text(h, "/run/result", "survived")
}
