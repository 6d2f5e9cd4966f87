package e2e

import (
	"strings"
	"testing"
)

// A join fails on a disk error, before or after the cluster has accepted the host. The same command
// completes it once the disk is writable, although the invitation was for a single use.
func TestJoinResumesAfterADiskError(t *testing.T) {
	t.Parallel()
	const data, conf = "/var/lib/keepmesh", "/etc/keepmesh"
	f := newFleet(t, fleetOptions{advert: fast, plain: true})
	for _, m := range f.nodes {
		f.run(m.Host, "rm", "-r", conf)
	}
	m := f.node(2)
	f.run(m.Host, "mkdir", "-p", data, conf)
	f.run(m.Host, "mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", data)
	f.says(f.start(f.node(1)), "Startup complete")
	f.says(f.start(m), "Startup complete")
	f.holds(fleetVIP, "n1")
	f.run(f.node(1).Host, "mkdir", "-p", conf+"/gossip.key/x")
	if code, text := f.cli(f.node(1), "cluster", "invite", "--cluster", "edge"); code == 0 || !strings.Contains(text, "run the same command again") {
		t.Errorf("with an unwritable key file, invite exits with %d: %s", code, text)
	}
	f.run(f.node(1).Host, "rm", "-r", conf+"/gossip.key")
	_, text := f.cli(f.node(1), "cluster", "invite", "--cluster", "edge")
	join := append(strings.Fields(joining.FindString(text))[1:], "--name", "n2")
	for _, c := range []struct{ name, breaks, fixes string }{
		{"a full disk", "cat /dev/zero > " + data + "/fill; true", "rm " + data + "/fill"},
		{"a read-only disk", "mount -o remount,ro " + data, "mount -o remount,rw " + data},
		{"a directory instead of the key file, after it was accepted", "mkdir -p " + conf + "/gossip.key/x", "rm -r " + conf + "/gossip.key"},
	} {
		f.run(m.Host, "sh", "-c", c.breaks)
		if code, text := f.cli(m, join...); code == 0 || !strings.Contains(text, "run the same command again") {
			t.Errorf("with %s join exits with %d: %s", c.name, code, text)
		}
		f.run(m.Host, "sh", "-c", c.fixes)
	}
	f.mustCLI(m, join...)
	f.cluster(f.node(1), "have two voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Voters == 2 })
}
