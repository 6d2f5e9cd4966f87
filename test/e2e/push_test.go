package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const pushFile = "/etc/keepalived/new.conf"

// pushText returns the fleet's configuration as one file for all nodes, with extra lines and
// addresses.
func pushText(more string, vips ...string) string {
	return fmt.Sprintf(`vrrp_instance %s {
    state BACKUP
    interface eth0
    virtual_router_id %d
@n1 priority 250
@n2 priority 200
@n3 priority 150
    advert_int 1
%s
    virtual_ipaddress {
        %s/24
        %s
    }
}
`, fleetName, fleetVRID, more, fleetVIP, strings.Join(vips, "\n        "))
}

// push pushes a configuration from a node, and returns the exit code and output. It allows losses, because the
// tests tell versions apart by their addresses.
func (f *fleet) push(m *member, text string, args ...string) (int, string) {
	f.t.Helper()
	f.write(m.Host, pushFile, 0o600, text)
	return f.cli(m, append([]string{"config", "push", "--yes", "--allow-loss", pushFile}, args...)...)
}

func (f *fleet) pushed(m *member, text string, args ...string) string {
	f.t.Helper()
	code, out := f.push(m, text, args...)
	if code != 0 {
		f.t.Fatalf("push from %s exits with %d:\n%s", m.Name(), code, out)
	}
	return out
}

// pushAndInterrupt starts a push, and terminates the command once the cluster has accepted the
// version, which it returns.
func (f *fleet) pushAndInterrupt(m *member, text string, args ...string) uint64 {
	f.t.Helper()
	f.write(m.Host, pushFile, 0o600, text)
	argv := append([]string{binary, "config", "push", "--yes", "--allow-loss", "--run-dir", lab.RunDir, pushFile}, args...)
	command, err := m.Start(lab.Cmd{Argv: argv})
	if err != nil {
		f.t.Fatal(err)
	}
	version, err := strconv.ParseUint(f.says(command, `push \w+: version (\d+) to `)[1], 10, 64)
	if err != nil {
		f.t.Fatal(err)
	}
	if _, err := command.Stop(deadline(f.t, waitTimeout)); err != nil {
		f.t.Fatal(err)
	}
	return version
}

// version waits until a node runs a version.
func (f *fleet) version(m *member, want uint64) {
	f.t.Helper()
	f.cluster(m, fmt.Sprintf("run version %d", want), func(s *statusOf) bool { return s.Config.Version == want })
}

const second = "10.7.0.101"

// One command gives every node another address. Each node starts with that version even without the
// mesh, and one command rolls it back.
func TestPushReachesAllNodesAndOutlivesTheMesh(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, apart: true})
	f.startAll()
	p := f.prober()
	t.Log(f.pushed(f.node(2), pushText(""), "--watch", "1s"))
	t.Log(f.pushed(f.node(3), pushText("", second+"/24"), "--watch", "1s", "--comment", "a second address"))
	f.holds(second, "n1")
	for _, m := range f.nodes {
		f.version(m, 2)
	}
	f.unbroken(p, 0)
	if code, out := f.cli(f.node(1), "config", "history"); code != 0 || !regexp.MustCompile(`(?m)^2 .* active +a second address$`).MatchString(out) {
		t.Errorf("history exits with %d:\n%s", code, out)
	}
	// Each node starts from its own disk, with the mesh cut.
	mesh := f.cutMesh()
	for _, m := range f.nodes {
		f.stop(m.proc)
	}
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(second, "n1")
	f.heal(mesh...)
	f.joined()
	if code, out := f.cli(f.node(1), "config", "rollback", "1", "--yes", "--watch", "1s"); code != 0 {
		t.Fatalf("rollback exits with %d:\n%s", code, out)
	}
	f.holds(second)
	f.holds(fleetVIP, "n1")
}

// handover is how long two nodes may both answer, in ms: during a preemption, or when one has
// switched versions and the other is late on a busy machine.
const handover = 200

// unbroken stops a measurement and checks that there was one holder, except for an outage of at
// most limit and, if limit is not 0, a handover.
func (f *fleet) unbroken(p *lab.Prober, limit time.Duration) {
	f.t.Helper()
	dual := 0
	if limit > 0 {
		dual = handover
	}
	f.unbrokenExcept(p, limit, dual)
}

// unbrokenExcept is unbroken with a limit of its own for two holders, in ms.
func (f *fleet) unbrokenExcept(p *lab.Prober, limit time.Duration, dual int) {
	f.t.Helper()
	r, err := p.Stop()
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Logf("%d ms with two holders, %d without one, longest outage %s", r.DualMS, r.NoneMS, r.LongestOutage)
	f.singleHolder(r, dual)
	atMost(f.t, unheld(r), limit+timingMargin, "the address had no holder: %s", r)
	atMost(f.t, longestOutage(r), limit+timingMargin, "the outage was too long: %s", r)
}

// Nodes with different VRIDs would reject each other's adverts, so all switch at the same moment,
// also for the rollback.
func TestPushOfAnotherVirtualRouter(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	f.write(f.node(1).Host, pushFile, 0o600, strings.Replace(pushText(""), "virtual_router_id 51", "virtual_router_id 77", 1))
	if code, out := f.cli(f.node(1), "config", "plan", pushFile); code != 0 || !strings.Contains(out, "VI_1 (virtual_router_id 51 -> 77)") {
		t.Errorf("plan exits with %d:\n%s", code, out)
	}
	p := f.prober()
	out := f.pushed(f.node(2), strings.Replace(pushText(""), "virtual_router_id 51", "virtual_router_id 77", 1), "--watch", "6s")
	t.Log(out)
	f.holds(fleetVIP, "n1")
	if code, out := f.cli(f.node(3), "config", "rollback", "1", "--yes", "--watch", "6s"); code != 0 {
		t.Errorf("rollback exits with %d:\n%s", code, out)
	}
	f.holds(fleetVIP, "n1")
	f.unbroken(p, time.Second)
}

// The first push merges the nodes' own files, and nothing moves. If the first push is one node's
// file, the others keep their priorities.
func TestFirstPushKeepsPerNodeSettings(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	p := f.prober()
	code, out := f.cli(f.node(2), "config", "plan")
	if code != 0 || !strings.Contains(out, "n1, n2, n3: nothing moves") {
		t.Errorf("plan exits with %d:\n%s", code, out)
	}
	if code, out := f.cli(f.node(2), "config", "push", "--yes", "--now"); code != 0 {
		t.Fatalf("push exits with %d:\n%s", code, out)
	}
	priorities := func() {
		t.Helper()
		for n, m := range f.nodes {
			f.version(m, f.kept(m))
			if i := f.reports(m.Host, fleetName, "to be there", func(*instanceOf) bool { return true }); i.Priority != int(fleetPriority(n+1)) {
				t.Errorf("%s has priority %d", m.Name(), i.Priority)
			}
		}
	}
	priorities()
	// This node's original file would give all nodes its priority.
	if code, out := f.cli(f.node(2), "config", "push", "--yes", "--now"); code != 0 || !strings.Contains(out, "nothing to do") {
		t.Errorf("repeating the push exits with %d:\n%s", code, out)
	}
	// Once all nodes run their own files again, one of these is pushed with a change.
	if code, out := f.cli(f.node(2), "config", "release", "--all"); code != 0 {
		t.Fatalf("release exits with %d:\n%s", code, out)
	}
	for _, m := range f.nodes {
		f.version(m, 0)
	}
	f.pushed(f.node(1), strings.Replace(f.node(1).conf, fleetVIP+"/24", fleetVIP+"/24\n        "+second+"/24", 1), "--watch", "1s")
	f.holds(second, "n1")
	priorities()
	f.unbroken(p, 0)
	if code, out := f.cli(f.node(3), "config", "show"); code != 0 || !strings.Contains(out, "@n3 priority 150") {
		t.Errorf("show exits with %d:\n%s", code, out)
	}
	f.pushed(f.node(1), f.node(1).conf+"# another text\n", "--now")
	if code, out := f.cli(f.node(2), "config", "push", "--yes", "--now"); code != 1 || !strings.Contains(out, "is older than the active version") {
		t.Errorf("a push of the node's outdated file exits with %d:\n%s", code, out)
	}
}

// kept returns the cluster's active version, according to a node.
func (f *fleet) kept(m *member) uint64 {
	f.t.Helper()
	_, out := f.cli(m, "config", "history")
	found := regexp.MustCompile(`(?m)^(\d+) .* active`).FindStringSubmatch(out)
	if found == nil {
		f.t.Fatalf("no version is active:\n%s", out)
	}
	n, err := strconv.ParseUint(found[1], 10, 64)
	if err != nil {
		f.t.Fatal(err)
	}
	return n
}
