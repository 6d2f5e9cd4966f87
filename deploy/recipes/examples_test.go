package recipes

import (
	"regexp"
	"testing"
)

// Each of these pages begins with a whole configuration, and the commands that try it.
func TestFirstExamples(t *testing.T) {
	for name, verify := range map[string]func(*page){
		"split-brain.md": func(p *page) { p.server(serviceAddress, "") },
		"checks.md":      func(p *page) { p.await("lb1", "keepmesh status --check", "") },
		"spread.md":      func(p *page) { p.await("lb3", "ip -o address | grep -c 192.0.2", "2") },
		"notify-scripts.md": func(p *page) {
			holder := p.server(serviceAddress, "")
			for _, name := range p.nodes {
				if name != holder {
					p.await(name, "! systemctl is-active nginx", "inactive")
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := threeNodes(t, "lb")
			s.installWithWebServer()
			s.formCluster()
			p := s.open(name)
			if name == "notify-scripts.md" { // its scripts are added to an instance that is served
				s.write("lb1", pushedConf, regexp.MustCompile(` +notify_.*\n`).ReplaceAllString(p.block("conf"), ""))
				s.run("lb1", "keepmesh config push --yes --now "+pushedConf+" && keepmesh status --wait 1m")
			}
			s.write("lb1", pushedConf, p.block("conf"))
			p.withAnyHolder()
			p.follow("")
			verify(p)
		})
	}
}

func TestStatusOfAPair(t *testing.T) {
	s := newSite(t).withNodes("lb", 2)
	tutorial := s.open("tutorial.md")
	tutorial.follow("1. Install", "2. Join the nodes", "3. Push a configuration")
	tutorial.steps = nil
	s.open("status.md").follow("", "Predict a failure", "An example incident", "Find out why")
	s.open("monitoring.md").follow("")

	p := s.open("witness.md")
	p.only("Two nodes")
	s.write("lb2", pushedConf, s.read("../examples/two-nodes.conf"))
	p.follow("Two nodes")
}
