package recipes

import "testing"

// Each of these pages begins on the finished tutorial.
func TestFirstExamples(t *testing.T) {
	for name, c := range map[string]struct {
		section string
		verify  func(*page)
	}{
		"split-brain.md": {"", func(p *page) { p.server(serviceAddress, "") }},
		"checks.md": {"", func(p *page) {
			p.await("lb1", "keepmesh status --check", "")
			holder := p.server(serviceAddress, "")
			p.run(holder, "chmod 0 /var/www/html") // only the new check notices that
			p.server(serviceAddress, holder)
		}},
		"spread.md": {"", func(p *page) { p.await("lb3", `ip -o address | grep -c '10\.0\.0\.10[1-6]/'`, "2") }},
		"notify-scripts.md": {"", func(p *page) {
			p.await("lb1", "journalctl -t web", "I am a backup")
			p.await("lb1", "keepmesh status --check", "")
		}},
		"monitoring.md": {"", func(p *page) {
			p.run("lb3", "systemctl stop nginx")
			p.await("lb1", "! keepmesh status --check", "")
		}},
		"ports.md": {"Test the paths", func(p *page) {
			p.run("lb3", "nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in ip protocol 112 drop'")
			p.run("lb1", "! keepmesh preflight")
		}},
		"hardening.md": {"Run as an ordinary user", func(p *page) { p.run("lb1", "keepmesh status --wait 1m") }},
	} {
		t.Run(name, func(t *testing.T) {
			s := tutorialSite(t, true)
			s.losesNothingUnasked(func() {
				p := s.open(name)
				p.follow(c.section)
				c.verify(p)
			})
		})
	}
}

func TestStatusOfAPair(t *testing.T) {
	s := tutorialSite(t, false)
	s.open("status.md").follow("", "Predict a failure", "An example incident", "Find out why")
	p := s.open("witness.md")
	p.only("Two nodes")
	p.follow("Two nodes")
}
