package recipes

import (
	"regexp"
	"testing"
)

// TestTroubleshooting causes each symptom on the tutorial's cluster of three, and follows its section.
func TestTroubleshooting(t *testing.T) {
	s := tutorialSite(t, true)
	p := s.open("troubleshooting.md")
	onAll := func(command string) {
		for _, name := range s.nodes {
			s.run(name, command)
		}
	}

	onAll("systemctl stop nginx")
	p.follow("No node has the address")
	onAll("systemctl start nginx")

	s.run("client", "ip address add 10.0.0.100/32 dev eth0")
	p.follow("Two hosts have the address")
	s.holds(serviceAddress, "lb1")

	s.run("lb1", "systemctl stop nginx")
	s.server(serviceAddress, "lb1")
	s.run("lb1", "systemctl start nginx")
	p.follow("The address keeps moving")

	advisedCheck := regexp.MustCompile("`([^`]*ss -H[^`]*)`").FindStringSubmatch(p.text)[1]
	s.run("lb3", advisedCheck+" && systemctl stop nginx && ! ("+advisedCheck+") && systemctl start nginx && keepmesh status --wait 1m")

	s.run("lb1", "grep -v failover_speed keepalived.conf >slow.conf && keepmesh config push --yes --now slow.conf")
	s.losesNothingUnasked(func() { p.follow("A failover is slow") })

	s.run("lb2", "systemctl stop keepmesh")
	s.run("lb3", "systemctl stop keepmesh")
	p.follow("There is no quorum")
	s.run("lb3", "systemctl start keepmesh")
	s.run("lb1", "keepmesh status --wait 80s")

	s.add("lb4", onLAN("10.0.0.14/24"))
	s.run("lb4", "apt install -y ./keepmesh_*.deb nginx-light && systemctl start nginx")
	onAll("nft 'add table inet filter; add chain inet filter input { type filter hook input priority 0; }; add rule inet filter input ip saddr 10.0.0.14 reject'")
	p.failsNext = "keepmesh cluster join km1.eyJh..."
	p.follow("A node does not join")

	s.run("lb1", "sed 's/127.0.0.1:80/127.0.0.1:81/' keepalived.conf >wrong.conf && ! keepmesh config push --yes wrong.conf")
	p.follow("A push was rolled back")
}
