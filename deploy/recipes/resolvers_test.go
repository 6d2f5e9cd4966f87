package recipes

import (
	"strings"
	"testing"
)

func TestResolversWithDnsmasq(t *testing.T) { testResolvers(t, "dnsmasq", "With dnsmasq or Pi-hole") }

func TestResolversWithUnbound(t *testing.T) { testResolvers(t, "unbound", "With unbound") }

func testResolvers(t *testing.T, unit, section string) {
	const address, floating = "10.0.0.53", "Add the floating address"
	// dig discards a reply from another address. The upstream's names are unsigned, so +cd skips DNSSEC.
	const dig = "dig +cd +short +tries=1 +time=1 @" + address + " "
	s := tutorialSite(t, true)
	s.add("upstream", onLAN("10.0.0.1/24"))
	s.run("upstream", "systemd-run -u upstream dnsmasq -k --no-resolv --address=/example.org/192.0.2.1")
	p := s.open("recipes/dns-resolvers.md")
	if !strings.Contains(s.read("../examples/dns/keepalived.conf"), p.block("text")) {
		t.Error("the page's check differs from the example's")
	}
	p.only(section, floating)
	s.losesNothingUnasked(func() { p.follow(section, floating) })
	p.await("client", dig+"www.example.org", "192.0.2.1")
	p.raisesNoAlert()
	holder := p.holderOf(address, "")

	// Six queries that time out last twice as long as the check needs to fail.
	p.run("upstream", "systemctl kill -s STOP upstream")
	p.run("client", "for n in 1 2 3 4 5 6; do "+dig+"$n.example.org; "+dig+"health.keepmesh.test | grep -x 127.0.0.1 || exit; done")
	p.run(holder, "keepmesh status --check && ip address | grep -F "+address+"/")
	p.run("upstream", "systemctl kill -s CONT upstream")

	p.run(holder, "systemctl kill -s STOP "+unit)
	backup := p.holderOf(address, holder)
	p.await("client", dig+"mail.example.org", "192.0.2.1")
	p.run(holder, "systemctl kill -s CONT "+unit)
	p.await(holder, "keepmesh status", "Served and redundant")
	p.holds(address, backup)

	p.run(backup, "systemctl stop "+unit)
	p.holderOf(address, backup)
	p.await("client", dig+"health.keepmesh.test", "127.0.0.1")
	p.await("client", dig+"+tcp health.keepmesh.test", "127.0.0.1")
}
