package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// exits runs a command, and checks its exit code and that its output matches all expressions.
func (f *fleet) exits(m *member, command string, wantCode int, exprs ...string) string {
	f.t.Helper()
	code, out := f.cli(m, strings.Fields(command)...)
	out = strings.Join(strings.Fields(out), " ")
	for _, expr := range exprs {
		if !regexp.MustCompile(expr).MatchString(out) {
			f.t.Errorf("%s on %s: got %q, want a match for %q", command, m.Name(), out, expr)
		}
	}
	if code != wantCode {
		f.t.Fatalf("%s on %s: got exit code %d, want %d: %s", command, m.Name(), code, wantCode, out)
	}
	return out
}

// Only an edit of a node's own file fails a reload, and nothing recommends an outdated file.
func TestOwnFileAfterAPush(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	f.pushed(n2, pushText("", second+"/24"), "--now")
	f.write(n1.Host, lab.KeepalivedConf, 0o644, n1.conf+"# rewritten\n")
	f.exits(n1, "reload", 0)
	f.exits(n1, "config push --yes --now", 1, "older than the active version")

	f.write(n1.Host, lab.KeepalivedConf, 0o644, edit(t, n1.conf, "interface eth0", "interface eth0\npreempt_delay 2"))
	isEdit := func(a status.Alarm) bool { return a.Kind == status.OfEdit && a.Node == "n1" }
	f.cluster(n2, "report the edit", func(s *statusOf) bool { return slices.ContainsFunc(s.Alarms, isEdit) })
	if out := f.exits(n1, "reload", 2, `preempt_delay\) is not active`, "config edit"); strings.Contains(out, "config push") {
		t.Errorf("reload: got %q, want no advice to push the file", out)
	}
	if out := f.exits(n1, "status", 0); strings.Count(out, "is not active") != 1 {
		t.Errorf("status: got %q, want one alarm about the edit", out)
	}
	f.exits(n1, "config plan", 0, "lacks changes of the active version 1")
	f.exits(n2, "config plan "+pushFile, 0, "n1: warning: this push does not apply the edit")

	if out := f.pushed(n2, pushText("preempt_delay 2", second+"/24"), "--now"); strings.Contains(out, "warning") {
		t.Errorf("a push with the edit: got %q, want no warning", out)
	}
	f.exits(n1, "reload", 0)
	f.cluster(n2, "be healthy", func(s *statusOf) bool { return s.Code() == 0 })
}

// A pair gets a witness, and turns on quorum at once.
func TestPushRightAfterAWitnessHasJoined(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: func(n int, text string) string {
		if n == 3 {
			return edit(t, text, "cluster_name edge", "cluster_name edge\nrole witness")
		}
		return text
	}})
	n1 := f.node(1)
	f.start(n1)
	f.holds(fleetVIP, "n1")
	f.start(f.node(2))
	f.start(f.node(3))
	f.cluster(n1, "have a quorum", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Alive == 3 })
	p := f.prober()
	f.pushed(n1, pushText("fencing_policy quorum"), "--now")
	f.pass(2 * time.Second)
	f.unbroken(p, 0)

	text := "vrrp_script web {\n script /bin/true\n user root\n weight -90\n}\n" + pushText("fencing_policy quorum\nnopreempt\ntrack_script {\nweb\n}")
	f.write(n1.Host, pushFile, 0o600, text)
	const warning = "n1, n2: warning: .*nopreempt"
	f.exits(n1, "config plan "+pushFile, 0, warning)
	f.exits(n1, "config push --yes --watch 200ms "+pushFile, 0, warning, "to n2, then n1, then n3")
	if out := f.exits(n1, "config plan "+pushFile, 0); strings.Contains(out, "warning") {
		t.Errorf("the plan of the active version: got %q, want no warning", out)
	}
}
