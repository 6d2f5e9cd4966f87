package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A push adds an instance whose check passes on one node, and a second push marks the check.
func TestAddressFollowsThePrimary(t *testing.T) {
	t.Parallel()
	const vip, script = "10.7.0.102", "/etc/keepalived/leads.sh"
	f := newFleet(t, fleetOptions{})
	role := func(n int, word string) { f.write(f.node(n).Host, "/etc/role", 0o644, word+"\n") }
	for n, word := range []string{"replica", "primary", "replica"} {
		f.write(f.node(n+1).Host, script, 0o755, "#!/bin/sh\ncat /etc/role\ngrep -q primary /etc/role\n")
		role(n+1, word)
	}
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	text := func(keyword string) string {
		return "vrrp_script leads {\n script " + script + "\n interval 0.5\n timeout 5\n " + keyword + "\n}\n" + pushText("") +
			strings.NewReplacer(fleetName, "RW", "virtual_router_id 51", "virtual_router_id 52", fleetVIP, vip).Replace(pushText("track_script {\n leads\n }"))
	}
	alarm := func(want string) {
		t.Helper()
		f.cluster(f.node(3), "report "+want, func(s *status.Status) bool { return s.Code() > 0 && contains(s.Warnings, want) })
	}
	f.pushed(f.node(1), text(""), "--watch", "2s")
	f.holds(vip, "n2")
	alarm(`leads printed "replica"`)

	f.pushed(f.node(1), text("primary_only"), "--now")
	f.cluster(f.node(3), "have no alarm", func(s *status.Status) bool { return s.Code() == 0 })
	role(3, "primary")
	alarm("passes on n2 and n3")
	if code, out := f.typed(f.node(1), "20s", f.advises(f.node(1), status.OfCheck).Try, ""); !strings.Contains(flat(out), "passes on n2 and n3") {
		t.Errorf("the advised command exits with %d:\n%s", code, out)
	}
	role(2, "replica")
	role(3, "replica")
	alarm("no node is the primary")
}

// A database has an address for writers and one for readers. A switchover changes the result of both checks
// and delays no reboot, but a replica that is broken after its maintenance does.
func TestDatabaseIsPatchedInTurn(t *testing.T) {
	t.Parallel()
	const readerVIP, script, enter = "10.7.0.102", "/etc/keepalived/is", "maintenance on --wait 20s"
	check := func(role, keyword string) string {
		return "vrrp_script " + role + " {\n script \"" + script + " " + role + "\"\n interval 0.5\n timeout 5\n " + keyword + "\n}\n"
	}
	text := check("primary", "primary_only") + check("replica", "") + pushText("track_script {\n primary\n }") +
		strings.NewReplacer(fleetName, "RO", "virtual_router_id 51", "virtual_router_id 52", fleetVIP, readerVIP).Replace(pushText("track_script {\n replica\n }"))
	f := newFleet(t, fleetOptions{conf: func(int, string) string { return text }})
	n1, n2, n3 := f.node(1), f.node(2), f.node(3)
	role := func(m *member, word string) { f.write(m.Host, "/etc/role", 0o644, word+"\n") }
	for n, word := range []string{"primary", "replica", "replica"} {
		f.write(f.nodes[n].Host, script, 0o755, "#!/bin/sh\ngrep -q $1 /etc/role\n")
		role(f.nodes[n], word)
	}
	f.startAll()
	f.holds(fleetVIP, "n1")
	f.holds(readerVIP, "n2")
	f.exits(n2, enter, 0)
	f.exits(n2, "maintenance off", 0)
	role(n1, "replica")
	role(n2, "primary")
	f.holds(fleetVIP, "n2")
	f.holds(readerVIP, "n1")
	f.exits(n1, enter, 0)
	role(n1, "broken")
	f.cluster(n3, "report the broken check", func(s *status.Status) bool { return len(s.Regressions) > 0 })
	f.exits(n1, "maintenance off", 0)
	f.exits(n3, "maintenance on --wait 1s", 1, "check replica does not pass on n1")
	f.exits(n1, enter, 0)
}
