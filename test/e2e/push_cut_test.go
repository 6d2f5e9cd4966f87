package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// A version that cuts the canary off is rolled back by the canary itself.
func TestPushThatBlocksTheMeshIsRolledBack(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	routes := "static_routes {\n@n3 blackhole 10.7.0.1/32\n@n3 blackhole 10.7.0.2/32\n}\n"
	n1 := f.node(1)
	f.write(n1.Host, pushFile, 0o600, routes+pushText("", second+"/24"))
	// The whole push takes about as long as waitTimeout, so each step is awaited separately.
	command, err := n1.Start(lab.Cmd{Argv: []string{binary, "config", "push", "--yes", "--watch", "20s", "--run-dir", lab.RunDir, pushFile}})
	f.says(f.started(n1.Host, command, err), `push \w+: version 2 to `)
	f.says(command, "n3 has become unreachable")
	if exit, err := command.Wait(deadline(t, waitTimeout)); err != nil || exit.Code <= 0 {
		t.Errorf("the push ends with %v and %v:\n%s", exit, err, command.Output())
	}
	for _, m := range f.nodes {
		f.version(m, 1)
	}
	f.joined()
	f.holds(fleetVIP, "n1")
	f.holds(second)
}

// A keepalived in the group would reject the new adverts and hold the address too. The push names
// it and requires --force.
func TestPushNamesAKeepalivedThatItWouldLeaveBehind(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	outsider := f.host("old", "eth0", "10.7.0.50/24")
	f.keepalived(outsider, strings.NewReplacer("priority 250", "priority 251").Replace(f.vrrpConf(1)))
	f.holds(fleetVIP, "old")
	for _, m := range f.nodes {
		f.start(m)
	}
	f.cluster(f.node(1), "have a leader", func(s *statusOf) bool { return s.Quorum.Have && len(s.Members) == 3 })
	f.pushed(f.node(1), pushText(""), "--now")
	next := strings.Replace(pushText(""), "virtual_router_id 51", "virtual_router_id 77", 1)
	if code, out := f.push(f.node(2), next, "--now"); code == 0 || !strings.Contains(out, "10.7.0.50") || !strings.Contains(out, "--force") {
		t.Errorf("the push exits with %d:\n%s", code, out)
	}
	// Before 2.3.3, keepalived also rejects a different list of addresses.
	if code, out := f.push(f.node(2), pushText("", second+"/24"), "--now"); code == 0 || !strings.Contains(out, "10.7.0.50") {
		t.Errorf("the push of another address exits with %d:\n%s", code, out)
	}
	f.holds(fleetVIP, "old")
}

// A node that keeps the previous version, for whatever reason the push does not reach it, would
// hold the address alongside the others. A node without power does not block the push.
func TestPushIsRefusedIfANodeWouldKeepHolding(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	next := strings.Replace(pushText(""), "virtual_router_id 51", "virtual_router_id 77", 1)
	refused := func(why string, args ...string) {
		t.Helper()
		if code, out := f.push(f.node(2), next, append(args, "--now")...); code == 0 || !strings.Contains(out, why) {
			t.Errorf("the push exits with %d, want %q:\n%s", code, why, out)
		}
	}
	refused("n1 is skipped", "--skip", "n1")
	if code, out := f.cli(f.node(1), "config", "detach"); code != 0 {
		t.Fatalf("detach exits with %d: %s", code, out)
	}
	refused("Run `keepmesh config release n1`")
	if code, out := f.cli(f.node(1), "config", "release"); code != 0 {
		t.Fatalf("release exits with %d: %s", code, out)
	}
	f.run(f.node(1).Host, "nft", "table inet f { chain i { type filter hook input priority 0; meta l4proto { tcp, udp } th dport { 7946, 7947 } drop; meta l4proto { tcp, udp } th sport { 7946, 7947 } drop; }; }")
	f.cluster(f.node(2), "see n1 as dead", func(s *statusOf) bool {
		return slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name == "n1" && m.Status == "dead" })
	})
	refused("n1 is on the LAN")
	f.powerOff(f.node(1))
	out := ""
	f.eventually("the push to reach the others", func() bool {
		var code int
		code, out = f.push(f.node(2), next, "--now")
		return code == 0
	}, func() string { return out })
	f.holds(fleetVIP, "n2")
}
