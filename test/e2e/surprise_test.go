package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// refusesToLose runs a command without a terminal, and checks that it names the address and refuses.
func (f *fleet) refusesToLose(m *member, address string, args ...string) {
	f.t.Helper()
	code, text := f.cli(m, args...)
	if code != 1 || !strings.Contains(text, "no node would hold "+address) || !strings.Contains(text, "--yes") {
		f.t.Fatalf("%s on %s exits with %d:\n%s", args, m.Name(), code, text)
	}
}

// Each command that can drop an address asks first, and refuses a script only if one would be lost.
func TestCommandsAskBeforeDroppingAnAddress(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	const third = "10.7.0.102"
	n1, n2, n3 := f.node(1), f.node(2), f.node(3)
	f.pushed(n1, pushText("", second+"/24"), "--now")

	f.step("detach", func(_ *testing.T, f *fleet) {
		f.refusesToLose(n1, second, "config", "detach") // its backups have the address, but it stays the holder
		f.mustCLI(n2, "config", "detach")
		f.holds(second, "n1")
	})
	f.step("moves to a node that lacks an address", func(t *testing.T, f *fleet) {
		for _, command := range []string{"failover VI_1 --to n2", "maintenance on n1", "drill VI_1 --way killed"} {
			if code, text := f.cli(n3, strings.Fields(command)...); code != 1 || !strings.Contains(text, "configuration lacks "+second) {
				t.Fatalf("%s exits with %d:\n%s", command, code, text)
			}
		}
		if _, text := f.cli(n2, "failover", fleetName, "--dry-run"); !strings.Contains(text, "n3") {
			t.Errorf("failover does not choose the node with all addresses:\n%s", text)
		}
	})
	f.step("release on the wrong node", func(t *testing.T, f *fleet) {
		f.exits(n3, "config release --yes", 1, "n3 is not detached.*--all")
		f.refusesToLose(n3, second, "config", "release", "--all")
		if code, text := f.typed(n3, "", "keepmesh config release --all", "n\n"); code != 1 || !strings.Contains(text, "[y/N]") {
			t.Errorf("a declined release exits with %d:\n%s", code, text)
		}
		if code, text := f.cli(n3, "config", "release", "n1"); code != 1 || !strings.Contains(text, "n1 is not detached") {
			t.Errorf("reattaching an attached node exits with %d:\n%s", code, text)
		}
		f.mustCLI(n3, "config", "release", "n2")
		f.version(n2, 1)
		f.holds(second, "n1")
	})
	f.step("reattach", func(_ *testing.T, f *fleet) {
		f.write(n1.Host, lab.KeepalivedConf, 0o644, pushText("", second+"/24", third+"/24"))
		f.mustCLI(n1, "config", "detach", "--force")
		f.holds(third, "n1")
		f.write(n1.Host, lab.KeepalivedConf, 0o644, n1.conf) // the plan must go by what runs
		f.refusesToLose(n1, third, "config", "release")
		f.mustCLI(n1, "config", "release", "--yes")
		f.holds(third)
	})
	f.step("join", func(_ *testing.T, f *fleet) {
		late := f.add(4)
		late.conf, late.mesh = more("VI_own", 77, third), ""
		f.start(late)
		f.holds(third, "n4")
		_, text := f.cli(n1, "cluster", "invite", "--uses", "1")
		join := append(strings.Fields(joining.FindString(text))[1:], "--name", "n4")
		f.refusesToLose(late, third, join...)
		f.holds(third, "n4")
		f.mustCLI(late, append(join, "--yes")...)
		f.holds(third)
		f.mustCLI(n1, "cluster", "remove", "n4")
		f.stop(late.proc)
	})
	f.step("release to a file with an error", func(t *testing.T, f *fleet) {
		f.write(n2.Host, lab.KeepalivedConf, 0o644, edit(t, n2.conf, "eth0", "eth7"))
		if code, text := f.cli(n1, "config", "release", "--all", "--yes"); code != 1 || !strings.Contains(text, "n2 cannot run its own file") {
			t.Errorf("release exits with %d:\n%s", code, text)
		}
		f.write(n2.Host, lab.KeepalivedConf, 0o644, n2.conf)
	})
	f.step("release", func(t *testing.T, f *fleet) {
		if code, text := f.typed(n3, "", "keepmesh config release --all", "y\n"); code != 0 {
			t.Fatalf("a confirmed release exits with %d:\n%s", code, text)
		}
		f.holds(second)
	})
	f.step("reset", func(_ *testing.T, f *fleet) {
		f.reload(n1.Host, n1.proc, n1.conf+strings.Replace(more("VI_2", 52, third), "    advert_int", "    fencing_policy quorum\n    advert_int", 1))
		f.holds(third, "n1")
		f.refusesToLose(n1, third, "cluster", "reset")
	})
}

var undoLine = regexp.MustCompile(`Undo: (keepmesh .*)`)

// The Undo line of a push restores what ran before it, also on nodes that never had a file.
func TestUndoLinesUndo(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: func(int, string) string { return "" }})
	for _, m := range f.nodes {
		f.says(f.start(m), "Startup complete")
	}
	m := f.node(2)
	isHealthy := func() {
		t.Helper()
		if code, text := f.cli(m, "status", "--wait", "25s"); code != 0 {
			t.Fatalf("status exits with %d:\n%s", code, text)
		}
	}
	undo := func(pushed string) {
		t.Helper()
		line := undoLine.FindStringSubmatch(pushed)
		if line == nil {
			t.Fatalf("there is no Undo line in\n%s", pushed)
		}
		if strings.Contains(line[1], "rollback") {
			line[1] += " --now" // skips a minute of watching
		}
		if code, text := f.typed(m, "", line[1], "y\n"); code != 0 {
			t.Fatalf("%s exits with %d:\n%s", line[1], code, text)
		}
	}
	f.cluster(m, "have three voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Alive == 3 })
	// The second time, the history has a version that was not active before the push.
	for range 2 {
		first := f.pushed(m, pushText(""), "--now")
		f.holds(fleetVIP, "n1")
		undo(f.pushed(m, pushText("", second+"/24"), "--now"))
		f.holds(second)
		f.holds(fleetVIP, "n1")
		undo(first)
		f.holds(fleetVIP)
		isHealthy()
	}

	f.write(m.Host, lab.KeepalivedConf, 0o644, pushText(""))
	if _, text := f.cli(m, "config", "push", "--yes", "--now"); undoLine.MatchString(text) || !strings.Contains(text, "cannot be undone") {
		t.Errorf("a push of the node's own, edited file prints\n%s", text)
	}
}
