package recipes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// copies returns the nodes on which dnsmasq runs.
func (p *page) copies() (running []string) {
	for _, name := range p.nodes {
		if _, err := p.try(name, "pgrep -x dnsmasq"); err == nil {
			running = append(running, name)
		}
	}
	return running
}

// onlyCopy waits until dnsmasq runs on a holder other than previous, and returns that node. It fails if it
// sees two copies meanwhile.
func (p *page) onlyCopy(previous string) (holder string) {
	p.t.Helper()
	p.eventually("the service to run on a new holder", func() (bool, string) {
		running := p.copies()
		if len(running) > 1 && slices.Equal(running, p.copies()) { // the nodes are queried one after the other
			p.t.Fatalf("the service runs on %v", running)
		}
		if len(running) != 1 || running[0] == previous {
			return false, fmt.Sprint("it runs on ", running)
		}
		holder = running[0]
		addresses := p.run(holder, "ip -o address")
		return strings.Contains(addresses, serviceAddress+"/"), addresses
	})
	return holder
}

func TestServiceRunsOnlyOnTheHolder(t *testing.T) {
	s := tutorialSite(t, true)
	p := s.open("recipes/holder-only.md")
	s.losesNothingUnasked(func() { p.follow("Set it up") })
	holder := p.onlyCopy("")
	backup := p.nodes[(slices.Index(p.nodes, holder)+1)%len(p.nodes)]
	p.run(backup, "systemctl restart dnsmasq") // as its package does in an upgrade
	if got := p.onlyCopy(""); got != holder {
		t.Fatalf("after a restart on %s, the service runs on %s", backup, got)
	}

	for _, step := range []struct{ fault, repair string }{
		{"keepmesh failover VI_dhcp", "true"},
		{"systemctl kill -s KILL dnsmasq", "true"},
		{"nft add table inet cut && nft add chain inet cut in '{ type filter hook input priority 0; policy drop; }' && " +
			"nft add chain inet cut out '{ type filter hook output priority 0; policy drop; }'", "nft delete table inet cut"},
		{"systemctl stop keepmesh", "systemctl start keepmesh"},
	} {
		p.await(holder, "keepmesh status", "Served and redundant")
		previous := holder
		p.run(previous, step.fault)
		holder = p.onlyCopy(previous)
		t.Logf("after `%s` on %s, the service runs on %s", step.fault, previous, holder)
		p.run(previous, step.repair)
	}
}
