package recipes

import (
	"strings"
	"testing"
)

// refuses checks that a command fails with a text.
func (s *site) refuses(name, command, text string) {
	s.t.Helper()
	if out, err := s.try(name, command); err == nil || !strings.Contains(out, text) {
		s.t.Errorf("%s# %s: got %v, want a failure with %q:\n%s", name, command, err, text, out)
	}
}

func TestOrdinaryUser(t *testing.T) {
	s := newSite(t)
	s.canReboot = true
	s.withNodes("lb", 3).installWithWebServer()
	// lb1 has been a member as root, lb2 joins while its daemon runs, and lb3 before its first start.
	token := invitation.FindString(s.run("lb1", "keepmesh cluster invite --uses 2 --bind 10.0.0.11 && chmod 600 /etc/keepmesh/mesh.conf"))
	s.write("lb2", keepalivedConf, "global_defs {\n}\n")
	s.write("lb1", "/etc/keepmesh/scripts/check", "#!/bin/sh\n")
	s.open("hardening.md").follow("Run as an ordinary user")
	s.run("lb2", "keepmesh cluster join "+token)
	s.run("lb3", "keepmesh cluster join "+token)
	s.write("lb1", pushedConf, s.read("../examples/three-nodes.conf"))
	s.run("lb1", "keepmesh config push --yes "+pushedConf+" && keepmesh status --wait 1m")
	s.run("lb1", "keepmesh cluster keys rotate && keepmesh restart && dpkg -i keepmesh_*.deb && systemctl reload keepmesh")
	// A member that was fenced while it ran as root has such a record.
	s.run("lb1", "chown root: /etc/keepmesh/.mesh.conf.fencing && systemctl restart keepmesh && keepmesh status --wait 1m")
	s.await("lb1", "stat -c %U /etc/keepmesh/.mesh.conf.fencing", "keepmesh")
	s.run("lb1", "keepmesh check /etc/keepmesh/mesh.conf")
	s.run("lb3", "systemctl enable nginx")
	s.reboot("lb3")
	for _, name := range s.nodes {
		s.run(name, "keepmesh status --wait 1m")
		if users := s.run(name, "ps -o user= $(cat /sys/fs/cgroup/system.slice/keepmesh.service/cgroup.procs) | sort -u"); users != "keepmesh" {
			t.Errorf("%s runs as %q", name, users)
		}
	}

	holder := s.server(serviceAddress, "")
	s.outage(serviceAddress, "a frozen holder", func() {
		s.run(holder, "systemctl kill -s STOP keepmesh")
		s.server(serviceAddress, holder)
	})
	s.run(holder, "systemctl kill -s CONT keepmesh && keepmesh status --wait 1m")

	s.refusesScriptsOfRoot()
	s.keepsFilesOfRoot()
	s.refuses("lb1", "keepmesh cluster join --witness web "+token, "does not belong to root")

	s.write("lb3", "/etc/systemd/system.attached/keepalived.service", "")
	s.refuses("lb3", "systemctl restart keepmesh", "Assertion failed")
	s.run("lb3", "rm /etc/systemd/system.attached/keepalived.service && systemctl start keepmesh")
	s.write("lb2", "/etc/keepmesh/witness/web/mesh.conf", "")
	s.refuses("lb2", "systemctl restart keepmesh", "Assertion failed")
	s.run("lb2", `set -e
rm /etc/systemd/system/keepmesh.service.d/unprivileged.conf
chown -hR root: /etc/keepmesh /var/lib/keepmesh /run/keepmesh
chmod 755 /etc/keepmesh
systemctl daemon-reload
systemctl start keepmesh
keepmesh status --wait 1m`)
}

func (s *site) refusesScriptsOfRoot() {
	s.run("lb1", "install -m 700 /bin/true /usr/bin/private")
	plan := func(script string) string {
		return "sed 's|nopreempt|notify_master " + script + "|' " + pushedConf + " | keepmesh config plan -"
	}
	s.run("lb1", plan("/bin/true keepmesh"))
	s.refuses("lb1", plan("/bin/true root"), "may not switch to the user root")
	s.refuses("lb1", plan("/usr/bin/private keepmesh"), "may not execute")
	s.refuses("lb1", plan("/root/hidden keepmesh"), "may not execute")
}

func (s *site) keepsFilesOfRoot() {
	const asUser = "cd /etc/keepmesh && setpriv --reuid keepmesh --regid keepmesh --clear-groups "
	for _, name := range []string{"mesh.conf", "scripts", "scripts/check", "witness"} {
		s.refuses("lb1", asUser+"mv "+name+" moved", "cannot move")
		s.run("lb1", asUser+"test ! -w "+name)
	}
	for _, link := range []string{"ln -sf", "ln -f"} {
		s.run("lb1", "install -m 644 /etc/keepmesh/gossip.key /etc/new && mv /etc/new /etc/other && "+link+" /etc/other /etc/keepmesh/gossip.key")
		s.run("lb1", "systemctl restart keepmesh && test -O /etc/other")
	}
	s.run("lb1", "install -m 600 /etc/other /etc/new && mv /etc/new /etc/keepmesh/gossip.key && systemctl restart keepmesh")
}
