package recipes

import (
	"os"
	"regexp"
	"testing"
)

// The manual's commands open a closed firewalld and ufw for all of the cluster's traffic.
func TestFirewallsOfTheManual(t *testing.T) {
	s := threeNodes(t, "lb")
	manual, err := os.ReadFile("../../docs/ports.md")
	s.must(err)
	s.run("lb1", "systemctl start dbus.socket dbus firewalld")
	s.run("lb2", "ufw logging off && ufw --force enable")
	for host, x := range map[string]struct{ address, program string }{"lb1": {"10.0.0.11", "firewall-cmd"}, "lb2": {"10.0.0.12", "ufw"}} {
		s.run(host, "apt install -y ./keepmesh_*.deb && systemctl start nginx")
		request := "curl -sS -m 1 http://" + x.address
		if out, err := s.try("client", request); err == nil {
			t.Fatalf("the firewall of %s is not closed: %s", host, out)
		}
		block := regexp.MustCompile("```sh\n(" + x.program + " [^`]*)```").FindSubmatch(manual)
		if block == nil {
			t.Fatalf("the manual has no commands for %s", x.program)
		}
		s.run(host, "set -e\n"+string(block[1]))
		s.run("client", request)
	}
	s.formCluster()
	s.run("lb3", "systemctl start nginx && keepmesh config push --yes --now /usr/share/doc/keepmesh/examples/three-nodes.conf")
	s.await("lb3", "keepmesh status --check", "")
	s.open("ports.md").follow("Test the paths")
}
