package e2e

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// The second push also makes each node parse the first one again, to compare their problems.
func TestWitnessOpensNoFileThatAPushNames(t *testing.T) {
	t.Parallel()
	const dir = "/etc/keepalived/named"
	f := newFleet(t, fleetOptions{advert: fast})
	witness := f.node(3)
	witness.conf = "\n"
	witness.mesh = edit(t, witness.mesh, "mesh {\n", "mesh {\n    role witness\n")
	watches := map[*member]int{}
	for _, m := range f.nodes {
		f.write(m.Host, dir+"/tracked", 0o600, "0\n")
		f.write(m.Host, dir+"/notify", 0o700, "#!/bin/sh\n")
		f.write(m.Host, dir+"/rt_tables", 0o600, "100 named\n")
		watches[m] = watchOpens(t, m, dir)
		f.start(m)
	}
	f.cluster(witness, "see three voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Alive == 3 && len(s.Members) == 3 })
	f.inState(f.node(1).Host, fleetName, "MASTER")

	text := "global_defs {\n iproute_etc_dir DIR\n}\ntrack_file F {\n file DIR/tracked\n}\n" + edit(t, f.node(1).conf, "    priority 250\n",
		"@n1 priority 250\n@n2 priority 200\n notify DIR/notify root\n track_file {\n F\n }\n virtual_routes {\n 198.51.100.0/24 dev eth0 table named\n }\n")
	text = strings.ReplaceAll(text, "DIR", dir)
	f.pushed(f.node(1), text, "--now")
	f.pushed(f.node(1), edit(t, text, "priority 200", "priority 190"), "--now")
	f.version(witness, 2)
	for m, watch := range watches {
		size, _ := unix.Read(watch, make([]byte, 4096)) // it fails if there is no event
		if got, want := size > 0, m != witness; got != want {
			t.Errorf("%s has opened a file in %s: %t, want %t", m.Name(), dir, got, want)
		}
	}
}

// watchOpens returns an inotify descriptor that has an event for each file that is opened in a node's directory.
func watchOpens(t *testing.T, m *member, dir string) int {
	t.Helper()
	path, err := m.Outside(dir)
	if err != nil {
		t.Fatal(err)
	}
	watch, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(watch) })
	if _, err := unix.InotifyAddWatch(watch, path, unix.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	return watch
}
