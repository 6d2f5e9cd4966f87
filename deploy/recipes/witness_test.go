package recipes

import (
	"fmt"
	"testing"
)

// The README's pair gets its third vote from a host that also serves another cluster.
func TestWitness(t *testing.T) {
	s := newSite(t)
	s.canReboot = true
	s.add("client", onLAN("10.0.0.200/24"))
	for n, name := range []string{"lb1", "lb2", "db1", "db2", "w1"} {
		s.addNode(name, onLAN(fmt.Sprintf("10.0.0.1%d/24", n+1)))
		s.run(name, "dpkg --no-triggers -i keepmesh_*.deb && systemctl start nginx")
	}
	for _, pair := range []string{"lb", "db"} {
		s.run(pair+"2", "keepmesh cluster join "+invitation.FindString(s.run(pair+"1", "keepmesh cluster invite")))
	}
	const example = "/root/keepalived.conf"
	s.write("lb1", example, s.pairConf())
	s.run("lb1", "keepmesh config push --yes "+example)
	s.holds(serviceAddress, "lb1")
	s.await("lb2", "keepmesh status --check", "")
	p := s.open("witness.md")
	s.costs("adding a witness and quorum, and upgrading the witness", 0, func() {
		p.follow("Add it", "Serve another pair")
		s.run("lb1", `sed 's|nopreempt|&\nfencing_policy quorum\nnotify /bin/true|' `+example+" > new.conf && keepmesh config push --yes --now new.conf")
		s.run("w1", "dpkg --no-triggers -i keepmesh_*.deb")
	})
	s.reboot("w1")
	s.await("db1", "keepmesh cluster members | grep -c alive", "3")
	s.run("lb2", "keepmesh status --wait 1m")
	s.outage(serviceAddress, "power loss", func() {
		s.powerOff("lb1")
		s.holds(serviceAddress, "lb2")
	})
	p.follow("Remove it")
	s.holds(serviceAddress, "lb2")
}
