package recipes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

const serviceAddress = "10.0.0.100"

const tutorialThirdVote = "6. Optional: add a third vote"

// buildTutorialPair follows the first three steps, with the move to lb1 that only their text has.
func (p *page) buildTutorialPair() {
	p.t.Helper()
	const move = "keepmesh failover VI_web --to lb1"
	p.follow("1. Install", "2. Join the nodes")
	for ; p.steps[0].Host != "client"; p.steps = p.steps[1:] {
		p.perform(p.steps[0].Host, p.steps[0])
	}
	if !strings.Contains(p.text, "`"+move+"`") {
		p.t.Fatalf("the tutorial does not name %q", move)
	}
	if p.server(serviceAddress, "") == "lb2" {
		p.run("lb1", move)
	}
	p.follow("3. Push a configuration")
}

func TestTutorial(t *testing.T) {
	p := newSite(t).withNodes("lb", 2).open("tutorial.md")
	p.omit(tutorialThirdVote)
	p.buildTutorialPair()
	p.follow("4. Stop the service")
	p.await("lb2", `keepmesh status | grep -E "lb1 \(10[01]\)"`, "lb1") // the move of step 3 has raised it
	p.holds(serviceAddress, "lb2")
	p.raisesNoAlert()
	p.saturateNginx("lb2", serviceAddress+":80")
	p.await("lb2", "keepmesh status", "Failover time: 0.3 s")
	p.outage(serviceAddress, "power loss", func() {
		p.powerOff("lb2")
		p.holds(serviceAddress, "lb1")
	})
	p.follow("5. Pull the plug")
}

func TestHAProxy(t *testing.T) {
	s := tutorialSite(t, true)
	for n := 1; n <= 2; n++ {
		h, err := s.Host(t.Context(), fmt.Sprint("app", n), onLAN(fmt.Sprintf("10.0.0.2%d/24", n)))
		s.must(err)
		listener, err := h.Listen("tcp", "0.0.0.0:8080")
		s.must(err)
		server := &http.Server{ReadHeaderTimeout: timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, "Hello from", h.Name())
		})}
		go func() { _ = server.Serve(listener) }() // ends with Close
		t.Cleanup(func() { server.Close() })
	}
	p := s.open("recipes/haproxy.md")
	s.losesNothingUnasked(func() { p.follow("Set it up") })
	if !strings.Contains(p.run("lb1", "ip -o address"), serviceAddress+"/") {
		p.run("lb1", "keepmesh failover VI_web --to lb1")
	}
	p.holds(serviceAddress, "lb1")
	p.raisesNoAlert()
	p.nothingMoves("a reload", func() {
		p.run("lb1", `sed -i 's/^global/&\n    maxconn 50/' /etc/haproxy/haproxy.cfg && systemctl reload haproxy && sleep 2`)
	})
	p.nothingMoves("reaching maxconn", func() { p.flood(serviceAddress+":80", 200) })
	p.nothingMoves("the loss of all backends", func() {
		for _, name := range p.nodes {
			p.run(name, "ip route add prohibit 10.0.0.20/30")
		}
		p.await("client", "curl -sS -m 1 http://10.0.0.100/", "503 Service Unavailable")
		for _, name := range p.nodes {
			p.run(name, "ip route del prohibit 10.0.0.20/30")
		}
		p.await("client", "curl -fsS -m 1 http://10.0.0.100/", "Hello from app")
	})
	p.follow("Try it")
	holder := p.holderOf(serviceAddress, "lb1")
	s.losesNothingUnasked(func() { p.follow("Fence the address") })
	p.run(holder, "kill -STOP $(pidof haproxy)")
	p.holds(serviceAddress, "lb1")
	p.await("client", "curl -fsS -m 1 http://10.0.0.100/", "Hello from app")
	p.run(holder, "kill -CONT $(pidof haproxy)")
	p.run(holder, "keepmesh status --wait 80s")
	p.outage(serviceAddress, "power loss", func() {
		p.powerOff("lb1")
		p.await("client", "curl -fsS -m 1 http://10.0.0.100/", "Hello from app")
	})
}
