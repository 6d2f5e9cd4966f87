package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
)

// The last node of a fenced cluster in a cloud serves on request, with its scripts and the provider's
// move. It keeps the address when the others return, and is fenced again.
func TestStandaloneServesUntilTheOthersReturn(t *testing.T) {
	t.Parallel()
	conf := func(_ int, text string) string {
		more := "    nopreempt\n    failover_speed quick\n    notify /etc/keepalived/tell\n"
		return "global_defs {\n script_user root\n}\n" + edit(t, text, "    virtual_ipaddress", more+"    virtual_ipaddress")
	}
	c := newCloudFleet(t, fleetOptions{conf: conf, mesh: underQuorum("")})
	for _, m := range c.nodes {
		c.write(m.Host, "/etc/keepalived/tell", 0o755, "#!/bin/sh\necho \"$3\" >>/run/told\n")
		c.start(m)
	}
	isFenced := func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Fencing.Fenced && i.Owner != "" && c.settled(s)
	}
	s := c.cluster(c.node(1), "be fenced", isFenced)
	c.served(found(&s).Owner)
	at := slices.IndexFunc(c.nodes, func(m *member) bool { return m.Name() == found(&s).Owner })
	holder := c.nodes[at]
	last := c.nodes[(at+1)%3]
	other := c.nodes[(at+2)%3]
	c.exits(last, "cluster standalone --yes", 1, "reaches a majority")

	c.powerOff(other)
	c.powerOff(holder)
	c.holds(cloudVIP)
	c.exits(last, "cluster standalone", 1, "add --yes")
	if code, text := c.typed(last, "", "keepmesh cluster standalone", "n\n"); code != 1 || !strings.Contains(text, "two holders") {
		t.Fatalf("the declined command exits with %d:\n%s", code, text)
	}
	c.still(cloudVIP)
	if code, text := c.typed(last, "", "keepmesh cluster standalone", "y\n"); code != 0 {
		t.Fatalf("the confirmed command exits with %d:\n%s", code, text)
	}
	c.served(last.Name())
	told := c.text(last.Host, "/run/told", `MASTER\n$`)
	c.exits(last, "status --check", 2, "standalone mode is on")
	moves := len(c.allMoves())

	c.boot(holder)
	c.boot(other)
	c.start(holder)
	c.start(other)
	c.pass(waiver.SteadyTime)
	c.says(last.proc, "standalone mode has ended, because a majority")
	c.cluster(last, "be fenced again", isFenced)
	c.served(last.Name())
	isElsewhere := func(move string) bool { return !strings.HasSuffix(move, " to "+last.Name()) }
	if now := c.text(last.Host, "/run/told", ""); now != told || slices.ContainsFunc(c.allMoves()[moves:], isElsewhere) {
		t.Errorf("the address has moved: the script got %q, and the provider %v", now, c.allMoves())
	}
	c.powerOff(other)
	c.powerOff(holder)
	c.holds(cloudVIP)
}
