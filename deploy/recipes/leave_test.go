package recipes

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Each host runs keepmesh in another way. It leaves, reboots, and joins again.
func TestLeaveAndJoinAgain(t *testing.T) {
	s := newSite(t)
	s.canReboot, s.hasKeepalived = true, true
	s.withNodes("lb", 4).installWithWebServer()
	units := map[string]string{"lb1": "keepmesh", "lb2": "keepalived", "lb3": "keepalived", "lb4": "keepmesh"}
	for _, name := range s.nodes {
		s.run(name, "systemctl enable nginx && systemctl disable keepalived")
	}
	s.write("lb2", keepalivedConf, loneInstance)
	s.write("lb2", "/usr/local/bin/check", "#!/bin/sh\ntrue\n")
	s.run("lb2", "chmod 755 /usr/local/bin/check && systemctl enable --now keepalived && keepmesh takeover")
	// With this file of the rpm distributions, the drop-in starts the unit even without a configuration.
	s.write("lb3", "/etc/sysconfig/keepalived", "")
	s.write("lb3", "/etc/systemd/system/keepalived.service.d/keepmesh.conf", s.read("../systemd/keepalived.service.d/keepmesh.conf"))
	s.run("lb3", "systemctl daemon-reload && systemctl enable keepalived")
	for _, file := range []string{"hardening.conf", "unprivileged.conf"} {
		s.write("lb4", "/etc/systemd/system/keepmesh.service.d/"+file, s.read("../systemd/keepmesh.service.d/"+file))
	}
	s.run("lb4", "useradd --system --user-group keepmesh && systemctl daemon-reload")

	token := invitation.FindString(s.run("lb1", fmt.Sprint("keepmesh cluster invite --bind 10.0.0.11 --uses ", len(s.nodes)-1)))
	for _, name := range s.nodes[1:] {
		s.run(name, "keepmesh cluster join "+token)
	}
	s.write("lb1", pushedConf, s.read("../examples/three-nodes.conf"))
	s.run("lb1", "keepmesh config push --yes --now "+pushedConf+" && keepmesh status --wait 1m")

	for n, name := range s.nodes {
		other := s.nodes[(n+1)%len(s.nodes)]
		t.Logf("%s# keepmesh cluster leave --yes\n%s", name, s.run(name, "keepmesh cluster leave --yes"))
		s.reboot(name)
		state := s.run(name, "sleep 3; systemctl show -p NRestarts -p Result "+units[name]+"; ip -o address")
		if !strings.Contains(state, "NRestarts=0") || !strings.Contains(state, "Result=success") || strings.Contains(state, serviceAddress) {
			t.Errorf("%s after its reboot:\n%s", name, state)
		}
		s.server(serviceAddress, name)
		join := "keepmesh cluster join " + invitation.FindString(s.run(other, "keepmesh cluster invite"))
		t.Logf("%s# keepmesh cluster join TOKEN\n%s", name, s.run(name, join))
		s.run(name, "systemctl is-active "+units[name]+" && systemctl is-enabled "+units[name]+" && keepmesh status --wait 80s")
	}

	// The ordinary user's daemon must be able to read the file that root writes for the last member.
	for _, name := range s.nodes[:3] {
		s.await(name, "keepmesh cluster leave --yes", "has left") // it is refused while the voters change
	}
	t.Logf("lb4# keepmesh cluster leave --yes\n%s", s.run("lb4", "keepmesh cluster leave --yes"))
	s.reboot("lb4")
	s.holds(serviceAddress, "lb4")
}

// The hosts run the README's file, and have either no file of their own or that one, as the Ansible
// role leaves them.
func TestEndACluster(t *testing.T) {
	for name, c := range map[string]struct {
		policy     string
		hasOwnFile bool
	}{
		"availability":          {"availability", false},
		"quorum":                {"quorum", false},
		"quorum with own files": {"quorum", true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.canReboot = true
			s.withNodes("lb", 3).installWithWebServer()
			s.formCluster()
			conf := strings.Replace(s.read("../examples/three-nodes.conf"), "fencing_policy quorum", "fencing_policy "+c.policy, 1)
			for _, name := range s.nodes {
				s.run(name, "systemctl enable nginx")
				if c.hasOwnFile {
					s.write(name, keepalivedConf, conf)
				}
			}
			s.write("lb1", pushedConf, conf)
			s.run("lb1", "keepmesh config push --yes --now "+pushedConf+" && keepmesh status --wait 80s")
			if s.server(serviceAddress, "") != "lb1" {
				s.run("lb1", "keepmesh failover VI_web --to lb1 --hold 1s")
			}

			p := s.open("cluster.md")
			p.only("End a cluster")
			s.costs("ending the cluster", 0, func() {
				const editor = `EDITOR="sed -i -e /fencing_policy/d -e /failover_speed/d"`
				s.run("lb1", "echo y | "+editor+` script -qec "keepmesh config edit --watch 5s" /dev/null`)
				p.follow("End a cluster")
				time.Sleep(5 * time.Second) // a backup that misses the adverts takes over in this time
			})

			for _, name := range s.nodes {
				s.reboot(name)
			}
			for _, name := range s.nodes {
				s.await(name, "keepmesh status --check", "plain VRRP")
			}
			// Each host serves in turn, without the others.
			holder := ""
			for range s.nodes {
				holder = s.server(serviceAddress, holder)
				s.powerOff(holder)
			}
		})
	}
}
