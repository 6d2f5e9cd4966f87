package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A voter with a full disk does not count towards the failure tolerance. If a majority cannot
// write, there is no quorum, even though the nodes reach each other.
func TestQuorumCountsDisksThatTakeWrites(t *testing.T) {
	t.Parallel()
	const data = "/var/lib/keepmesh"
	f := newFleet(t, fleetOptions{advert: fast})
	for _, m := range f.nodes {
		f.run(m.Host, "mkdir", "-p", data)
		f.run(m.Host, "mount", "-t", "tmpfs", "-o", "size=40m", "tmpfs", data)
	}
	f.startAll()
	for n, want := range map[int]struct {
		have      bool
		tolerance int
	}{2: {true, 0}} {
		f.run(f.node(n).Host, "sh", "-c", "cat /dev/zero > "+data+"/fill; true")
		f.cluster(f.node(1), "have no node to spare", func(s *statusOf) bool {
			return s.Quorum.Have == want.have && s.Quorum.FailureTolerance == want.tolerance && strings.Contains(strings.Join(s.Warnings, "\n"), "the disk of "+data+" is full")
		})
		command := f.advises(f.node(1), status.AboutDisk).Try
		if _, text := f.typed(f.node(n), "5s", command, ""); !strings.Contains(text, "100% "+data) {
			t.Errorf("%s prints\n%s", command, text)
		}
	}
	if code, text := f.cli(f.node(1), "cluster", "put", "k", "v"); code != 0 {
		t.Errorf("a write by two of three exits with %d: %s", code, text)
	}
	f.run(f.node(3).Host, "sh", "-c", "cat /dev/zero > "+data+"/fill; true")
	f.cluster(f.node(1), "have no quorum", func(s *statusOf) bool { return !s.Quorum.Have })
	f.still(fleetVIP, "n1")
	for _, n := range []int{2, 3} {
		f.run(f.node(n).Host, "rm", data+"/fill")
	}
	f.joined()
	if code, text := f.cli(f.node(2), "cluster", "put", "k", "w"); code != 0 {
		t.Errorf("a write afterwards exits with %d: %s", code, text)
	}
}

// A cleanly stopped node returns with a new disk and another address, and can reuse its name at
// once.
func TestStoppedNodeFreesItsName(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	m := f.node(3)
	f.stop(m.proc)
	f.wipe(m)
	f.run(m.Host, "ip", "addr", "add", "10.7.0.33/24", "dev", "eth0")
	m.mesh = edit(t, m.mesh, "bind 10.7.0.3", "bind 10.7.0.33")
	f.start(m)
	f.cluster(m, "be a member at its new address", func(s *statusOf) bool {
		return s.Quorum.Have && len(s.Members) > 2 && memberStatus(s, "n1") == "alive"
	})
	for _, other := range f.nodes[:2] {
		if text := other.proc.Output(); strings.Contains(text, "already used") {
			t.Errorf("%s refused it:\n%s", other.Name(), text)
		}
	}
	// Its previous identity is not replaced automatically, since only the name is the same.
	if code, text := f.cli(f.node(1), "cluster", "remove", "n3"); code != 0 {
		t.Errorf("remove exits with %d: %s", code, text)
	}
	f.joined()
}

// With full disks on all voters, an operator can still move the address, and the nodes start again.
func TestFullDisksLeaveAWayOut(t *testing.T) {
	t.Parallel()
	const data = "/var/lib/keepmesh"
	f := newFleet(t, fleetOptions{conf: func(_ int, text string) string { return edit(t, text, "state BACKUP", "fencing_policy quorum") }})
	for _, m := range f.nodes {
		f.run(m.Host, "mkdir", "-p", data)
		f.run(m.Host, "mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", data)
	}
	f.startAll()
	fill := func() {
		for _, m := range f.nodes {
			f.run(m.Host, "sh", "-c", "cat /dev/zero >> "+data+"/fill; true")
		}
	}
	f.exits(f.node(1), "status --wait 1m", 0)
	fill()
	f.exits(f.node(2), "maintenance on n1", 0, "n1 cannot save its maintenance")
	f.holds(fleetVIP, "n2")
	for _, m := range f.nodes[:2] {
		f.stop(m.proc)
	}
	fill()
	for _, m := range f.nodes[:2] {
		f.start(m)
	}
	f.holds(fleetVIP, "n2")
	f.exits(f.node(1), "maintenance", 0)
}
