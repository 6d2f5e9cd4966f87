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
