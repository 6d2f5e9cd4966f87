package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// ruleset waits until the host's nftables ruleset satisfies ok.
func (w *world) ruleset(h *lab.Host, what string, ok func(ruleset string) bool) (ruleset string) {
	w.t.Helper()
	w.eventually("the ruleset to "+what, func() bool {
		ruleset = w.run(h, "nft", "list", "ruleset").Stdout
		return ok(ruleset)
	}, func() string { return ruleset })
	return ruleset
}

// Operators save the whole ruleset, our tables included, and load it again much later.
func TestSavedRulesetLoadsAndDoesNoLastingDamage(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Nftables)
	const first, second = "10.9.0.101", "10.9.0.102"
	conf := func(body, vip string) string {
		return quick("VI_4", 51, 100, body, vip+"/24") + quick("VI_6", 52, 100, body, "fe80::100/64", "fd09::100/64")
	}
	blocks := func(blocked, open string) func(string) bool {
		return func(ruleset string) bool {
			return strings.Contains(ruleset, blocked) && strings.Contains(ruleset, "fd09::100") && !strings.Contains(ruleset, open)
		}
	}
	w := newWorld(t)
	h, client := w.host("n1", "eth0", "10.9.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
	p := w.keepmesh(h, conf("no_accept\n    use_vmac", first))
	saved := w.ruleset(h, "block the first address", blocks(first, second))
	w.write(h, "/etc/saved.nft", 0o644, "flush ruleset\ntable inet own {}\n"+saved)

	w.reload(h, p, conf("no_accept\n    use_vmac", second))
	w.ruleset(h, "block the second address", blocks(second, first))
	w.run(h, "nft", "-f", "/etc/saved.nft")
	if ruleset := w.ruleset(h, "replace the stale copy", blocks(second, first)); !strings.Contains(ruleset, "table inet own") {
		t.Errorf("the operator's table is gone:\n%s", ruleset)
	}
	w.run(h, "nft", "flush", "table", "ip", "keepalived")
	w.ruleset(h, "have its rules again", func(ruleset string) bool { return strings.Contains(ruleset, "ip daddr @vips drop") })

	// A killed daemon leaves its tables, and the next one needs none.
	w.stop(p)
	p = w.keepmesh(h, conf("no_accept", first))
	saved = w.ruleset(h, "block the first address", blocks(first, second))
	if err := p.Crash(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
	gone := func(ruleset string) bool { return !strings.Contains(ruleset, "keepalived") }
	w.keepmesh(h, conf("accept", first))
	w.ruleset(h, "lose the tables of the killed daemon", gone)

	w.write(h, "/etc/saved.nft", 0o644, "flush ruleset\n"+saved)
	w.run(h, "nft", "-f", "/etc/saved.nft")
	w.ruleset(h, "lose the stale copy", gone)
	w.holds(first, "n1")
	w.run(client, "ping", "-n", "-c1", "-w5", first)
}
