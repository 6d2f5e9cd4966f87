package recipes

import (
	"strings"
	"testing"
)

// routerConf is the other side of the recipe's sessions.
const routerConf = `router id 10.0.0.1;
protocol device {}
protocol bfd {}
protocol kernel { ipv4 { export all; }; }
template bgp node { local as 64500; bfd on; ipv4 { import all; export none; }; }
protocol bgp lb1 from node { neighbor 10.0.0.11 as 64501; }
protocol bgp lb2 from node { neighbor 10.0.0.12 as 64501; }
protocol bgp lb3 from node { neighbor 10.0.0.13 as 64501; }`

func TestBGP(t *testing.T) {
	s := tutorialSite(t, true)
	s.add("router", onLAN("10.0.0.1/24"))
	s.run("router", "echo '"+routerConf+"' >/etc/bird/bird.conf && systemctl start bird")
	p := s.open("recipes/bgp.md")
	p.withAnyHolder()
	s.losesNothingUnasked(func() { p.follow("Set it up", "Try it") })
	const listAnnouncers = `birdc show route 192.0.2.10/32 | grep -o '\[lb.' | tr -d '[' | sort`
	announcers := func(want ...string) {
		t.Helper()
		p.eventually("routes from "+strings.Join(want, " and "), func() (bool, string) {
			out := p.run("router", listAnnouncers)
			return out == strings.Join(want, "\n"), out
		})
		p.await("router", "ping -c 1 -W 1 192.0.2.10", " 0% packet loss")
	}

	p.raisesNoAlert()
	announcers(p.holderOf(serviceAddress, "lb1"))
	p.run("lb1", "keepmesh failover VI_web --to lb1")
	announcers("lb1")

	p.run("lb1", "systemctl stop bird")
	announcers("lb2")
	p.run("lb1", "systemctl start bird")
	p.await("lb1", "keepmesh failover VI_web --to lb1", "lb1")
	announcers("lb1")

	// The guardian is frozen too, so that it cannot replace the vrrp process: only the script acts.
	p.run("lb1", "kill -STOP $(systemctl show -P MainPID keepmesh) $(cat /run/keepmesh/vrrp.pid)")
	announcers("lb2")
	p.run("lb1", "systemctl kill -s CONT keepmesh")
	p.await("lb1", "keepmesh failover VI_web --to lb1", "lb1")
	announcers("lb1")

	p.run("lb1", "systemctl kill -s STOP keepmesh")
	announcers("lb1", "lb2")

	p.powerOff("lb1")
	announcers("lb2")
}
