package recipes

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// keepalivedPair returns two hosts that run keepalived with the configuration of a public tutorial. Its
// check stops keepalived when the service is dead, and another service requires keepalived's unit.
func keepalivedPair(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	s.canReboot = true
	s.add("client", onLAN("10.0.0.200/24"))
	read := func(name string) string {
		text, err := os.ReadFile(name)
		s.must(err)
		return string(text)
	}
	local := strings.NewReplacer("ens33", "eth0", "20.0.0.100", serviceAddress, "interval 5", "interval 1")
	for n := 1; n <= 2; n++ {
		name := fmt.Sprint("lb", n)
		s.addNode(name, onLAN(fmt.Sprintf("10.0.0.1%d/24", n)))
		for file, text := range map[string]string{
			"/lib/systemd/system/keepalived.service":                 read("/lib/systemd/system/keepalived.service"),
			"/etc/keepalived/keepalived.conf":                        local.Replace(read(fmt.Sprintf("../../config/testdata/tutorials/002-haproxy%d.conf", n))),
			"/etc/keepalived/check_haproxy.sh":                       "#!/bin/sh\npidof nginx || systemctl stop keepalived",
			"/etc/systemd/system/keepalived.service.d/override.conf": "[Unit]\nAfter=nginx.service\n[Service]\nEnvironment=SITE=north",
			"/etc/systemd/system/dependent.service":                  "[Unit]\nRequires=keepalived.service\nAfter=keepalived.service\n[Service]\nExecStart=sleep 1h",
			"/etc/systemd/system/bound.service":                      "[Unit]\nBindsTo=keepalived.service\nAfter=keepalived.service\n[Service]\nExecStart=sleep 1h",
			"/var/www/html/index.html":                               name,
			"/usr/local/bin/editor":                                  "#!/bin/sh\nsed -i 's/10.0.0.100/&\\n10.0.0.101/' \"$1\"",
		} {
			s.run(name, fmt.Sprintf("mkdir -p %s; cat > %s <<'END'\n%s\nEND", filepath.Dir(file), file, text))
		}
		s.run(name, "chmod +x /etc/keepalived/*.sh /usr/local/bin/editor && systemctl enable --now nginx keepalived && systemctl start dependent bound")
	}
	s.holds(serviceAddress, "lb1")
	return s
}

// costs runs a step after which the address is on lb1, and checks what the client saw of it.
func (s *site) costs(what string, limit time.Duration, step func()) {
	s.t.Helper()
	prober, err := s.Probe(s.t.Context(), lab.ProbeOptions{Client: s.hosts["client"].network, VIP: netip.MustParseAddr(serviceAddress)})
	s.must(err)
	step()
	s.holds(serviceAddress, "lb1")
	time.Sleep(time.Second)
	report, err := prober.Stop()
	s.must(err)
	s.t.Logf("%s: unreachable for %s: %v", what, report.LongestOutage, report.Intervals)
	if report.LongestOutage > limit || limit == 0 && report.DualMS > 0 {
		s.t.Errorf("%s: unreachable for %s, with two holders for %d ms; the page allows %s", what, report.LongestOutage, report.DualMS, limit)
	}
}

// unitRuns checks the program of a unit on each node.
func (s *site) unitRuns(unit, program string) {
	s.t.Helper()
	for _, name := range s.nodes {
		s.await(name, "readlink /proc/$(systemctl show -P MainPID "+unit+")/exe", program)
	}
}

const leftovers = "find /etc /run /var/lib /usr/local/lib /usr/local/sbin /usr/sbin -name '*keepmesh*' -o -name policy-rc.d"

func TestSwitching(t *testing.T) {
	const move = time.Second
	p := keepalivedPair(t).open("switching.md")
	section := func(name string, limit time.Duration) { p.costs(name, limit, func() { p.follow(name) }) }
	const dependentPID = "systemctl show -P MainPID dependent"
	before := p.run("lb1", dependentPID)
	section("1. Install and check", 0)
	section("2. Switch the backup", 0)
	section("3. Switch the holder", move)
	if got := p.run("lb1", dependentPID); got != before {
		t.Errorf("the dependent service has the pid %s, want %s", got, before)
	}
	p.run("lb1", "systemctl is-active bound && grep -z SITE=north /proc/$(cat /run/keepalived.pid)/environ")
	p.costs("a reboot of the backup", 0, func() { p.reboot("lb2") })
	p.costs("a reboot of the holder", move, func() { p.reboot("lb1") })
	p.unitRuns("keepalived", "/usr/bin/keepmesh")
	p.unitRuns("keepmesh", "/usr/bin/keepmesh")
	section("4. Form a cluster", 0)
	section("5. Merge the files", 0)
	p.costs("an edit and the old commands", 0, func() {
		p.run("lb1", `echo y | EDITOR=editor script -qec "keepmesh config edit --now" /dev/null`)
		for _, unit := range []string{"keepalived", "keepmesh"} {
			p.run("lb1", "for verb in reload status start enable; do systemctl $verb "+unit+" || exit; done")
			p.await("lb1", "journalctl -u "+unit, "Entering MASTER STATE")
			p.run("lb2", "systemctl restart "+unit+" && keepmesh status --wait 1m")
		}
	})
	p.costs("a dead service", move, func() {
		p.run("lb1", "systemctl stop nginx")
		p.holds("10.0.0.101", "lb2")
		p.run("lb1", "systemctl start nginx keepmesh")
	})
	section("Go back to keepalived", move)
	section("Uninstall", 0)
	p.unitRuns("keepalived", "/usr/sbin/keepalived")
	p.holds("10.0.0.101", "lb1")
	if left := p.run("lb1", leftovers); left != "" {
		t.Errorf("got leftovers, want none:\n%s", left)
	}
}

// Either package can be removed from a host that has switched, also if the previous release switched it.
func TestSwitchingSurvivesPackageRemovals(t *testing.T) {
	s := keepalivedPair(t)
	s.run("lb2", "dpkg -i keepmesh_*.deb && keepmesh takeover")
	s.run("lb1", "dpkg -i keepmesh_*.deb && systemctl disable keepalived && systemctl enable --now keepmesh && systemctl mask keepalived")
	s.run("lb1", "cp -r /usr/share/doc/keepmesh/examples/keepmesh.service.d /etc/systemd/system && keepmesh takeover")
	s.unitRuns("keepalived", "/usr/bin/keepmesh")
	s.run("lb2", "keepmesh cluster join "+invitation.FindString(s.run("lb1", "keepmesh cluster invite")))
	s.run("lb1", "keepmesh config push --yes --now")
	s.run("lb1", `echo y | EDITOR=editor script -qec "keepmesh config edit --now" /dev/null`)
	s.holds("10.0.0.101", "lb1")
	s.costs("reinstalling and removing packages", 0, func() {
		s.run("lb1", "dpkg -i keepmesh_*.deb && dpkg-reconfigure keepalived && dpkg --purge keepalived")
		t.Log(s.run("lb2", "dpkg --purge keepmesh"))
	})
	s.reboot("lb1")
	s.holds("10.0.0.101", "lb1")
	if got, want := s.run("lb1", "dpkg --purge keepmesh"), "no longer serves"; !strings.Contains(got, want) {
		t.Errorf("got %q, want a warning with %q", got, want)
	}
	s.reboot("lb2")
	s.holds("10.0.0.101", "lb2")
	if left := s.run("lb2", leftovers); left != "" {
		t.Errorf("got leftovers, want none:\n%s", left)
	}
}
