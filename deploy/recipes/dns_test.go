package recipes

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/console"
)

func TestRoundRobinDNS(t *testing.T) {
	s := tutorialSite(t, true)
	// The page tells the reader to use free addresses of the LAN.
	s.run("lb1", "sed -i 's/192.0.2./10.0.0./' /usr/share/doc/keepmesh/examples/spread.conf")
	p := s.open("recipes/round-robin-dns.md")
	p.steps = console.Parse(strings.ReplaceAll(p.text, "192.0.2.", "10.0.0."))
	// served lists who replies at each address of the name.
	const served = `for a in $(dig @127.0.0.1 +short www.example.test); do curl -fsS -m 1 http://$a/; done | sort | xargs`
	s.losesNothingUnasked(func() { p.follow("Set it up") })
	p.await("client", served, "lb1 lb1 lb2 lb2 lb3 lb3")
	p.raisesNoAlert()
	p.saturateNginx("lb1", p.run("lb1", `ip -o addr | grep -o -m 1 '10\.0\.0\.10[1-6]'`)+":80")
	p.follow("Try it")
	p.await("client", served, "lb1 lb1 lb2 lb2 lb3 lb3")
	p.powerOff("lb2")
	p.await("client", served, "lb1 lb1 lb1 lb3 lb3 lb3")
}
