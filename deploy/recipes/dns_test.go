package recipes

import (
	"fmt"
	"testing"
)

func TestRoundRobinDNS(t *testing.T) {
	s := newSite(t)
	for n := 1; n <= 3; n++ {
		name := fmt.Sprint("lb", n)
		s.addNode(name, onLAN(fmt.Sprintf("192.0.2.1%d/24", n)))
		s.run(name, "hostname >/var/www/html/index.html && systemctl start nginx")
	}
	s.add("client", onLAN("192.0.2.200/24"))
	s.formCluster()
	p := s.open("recipes/round-robin-dns.md")
	// served lists who replies at each address of the name.
	const served = `for a in $(dig @127.0.0.1 +short www.example.test); do curl -fsS -m 1 http://$a/; done | sort | xargs`
	p.follow("Set it up")
	p.await("client", served, "lb1 lb1 lb2 lb2 lb3 lb3")
	p.raisesNoAlert()
	p.saturateNginx("lb1", p.run("lb1", `ip -o addr | grep -o -m 1 '192\.0\.2\.10[1-6]'`)+":80")
	p.follow("Try it")
	p.await("client", served, "lb1 lb1 lb2 lb2 lb3 lb3")
	p.powerOff("lb2")
	p.await("client", served, "lb1 lb1 lb1 lb3 lb3 lb3")
}
