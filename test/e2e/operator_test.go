package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// gapText matches the outage time that a move prints.
var gapText = regexp.MustCompile(`no holder for (\d+) ms`)

// moved runs a command that moves the address, and checks the reported gap. A successor waits at
// most its skew time, which is less than one interval.
func (f *fleet) moved(m *member, args ...string) {
	f.t.Helper()
	began := lab.Now()
	code, text := f.cli(m, args...)
	gap := gapText.FindStringSubmatch(text)
	if code != 0 || gap == nil {
		f.t.Fatalf("%s on %s exits with %d:\n%s", strings.Join(args, " "), m.Name(), code, text)
	}
	outage := elapsed(began, lab.Now())
	outage.value, _ = time.ParseDuration(gap[1] + "ms") // gapText matches only digits
	atMost(f.t, outage, f.interval()+200*time.Millisecond, "the address was unreachable during %s", strings.Join(args, " "))
}

// An address can be moved from any node, stays on the target, and fails over as usual when its new
// holder dies. Nothing is left of the priority override after it expires.
func TestFailoverMovesAnAddressTemporarily(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"availability", "quorum"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{conf: func(_ int, text string) string {
				return edit(t, text, "    virtual_router_id", "    fencing_policy "+policy+"\n    virtual_router_id")
			}})
			f.startAll()
			if code, text := f.cli(f.node(2), "failover", fleetName, "--to", "n1"); code == 0 || !strings.Contains(text, "n1 already holds VI_1") {
				t.Errorf("a move to the holder exits with %d: %s", code, text)
			}
			f.moved(f.node(2), "failover", fleetVIP, "--to", "n3")
			f.holds(fleetVIP, "n3")
			f.pass(4 * f.interval())
			f.still(fleetVIP, "n3") // although two others have higher priorities
			f.moved(f.node(2), "failover", fleetVIP, "--to", "n2")
			f.pass(4 * f.interval())
			f.still(fleetVIP, "n2") // the earlier override for n3 was cancelled
			if code, text := f.cli(f.node(3), "drill", fleetName); code != 0 || len(gapText.FindAllString(text, -1)) != 2 {
				t.Errorf("a drill exits with %d: %s", code, text)
			}
			f.still(fleetVIP, "n2")
			f.moved(f.node(2), "failover", fleetVIP, "--to", "n3")
			f.powerOff(f.node(3))
			f.holds(fleetVIP, "n1")
			f.moved(f.node(1), "failover", fleetName, "--hold", "2s")
			f.holds(fleetVIP, "n2")
			f.holds(fleetVIP, "n1")
			if i := f.instance(f.node(2).Host, fleetName); i.EffectivePriority != i.Priority || len(i.Terms) > 0 {
				t.Errorf("left behind: priority %d of %d, %+v", i.EffectivePriority, i.Priority, i.Terms)
			}
		})
	}
}

// A drill really fails the holder's process. The report shows who took over, how long there was no
// holder, and the failback. A dead member does not block the drill.
func TestDrillWithAFailure(t *testing.T) {
	for way, who := range map[string]string{"frozen": "n2", "killed": "n[12]"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{})
			f.startAll()
			asked := f.node(3)
			if way == "frozen" {
				f.powerOff(asked)
				asked = f.node(2)
			}
			code, text := f.cli(asked, "drill", fleetVIP, "--way", way)
			want := regexp.MustCompile(`n1 was ` + way + ` at .*\nn1 answered last at \S+ ` + who + `.* had the address at \S+ \(no holder for (\d+) ms\)\ntaken over after (\d+) ms; VRRP timers: 2218 to 3218 ms`)
			if code != 0 || !want.MatchString(text) {
				t.Fatalf("it exits with %d:\n%s", code, text)
			}
			t.Log(text)
			f.still(fleetVIP, "n1")
			f.happened(f.node(1), `operator  a drill by \S+ on `+asked.Name()+`: the vrrp process is `+way)
		})
	}
}

// Two nodes that never had a quorum run beside a keepalived whose priority is between theirs.
func TestFailoverBesideKeepalivedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		if n == 3 {
			return edit(t, text, "priority 150", "priority 220")
		}
		return text
	}})
	f.start(f.node(1))
	f.start(f.node(2))
	p := f.keepalived(f.node(3).Host, f.node(3).conf)
	f.holds(fleetVIP, "n1")
	f.cluster(f.node(1), "hear the other member", func(s *statusOf) bool { i := found(s); return i != nil && len(i.Peers) == 1 && i.Peers[0].Live })
	if code, text := f.cli(f.node(1), "preflight"); code != 0 || !strings.Contains(text, "2 nodes, 2 directions") || !strings.Contains(text, "note: only 2 of 3") {
		t.Errorf("preflight exits with %d:\n%s", code, text)
	}
	// The keepalived, which the nodes have not seen yet, should win by a few milliseconds.
	if code, text := f.cli(f.node(1), "drill", fleetName, "--way", "frozen"); code != 0 || !regexp.MustCompile(`(10\.7\.0\.3|n2) had the address at (?s:.*)(10\.7\.0\.3|n2) released the address`).MatchString(text) {
		t.Errorf("a drill exits with %d:\n%s", code, text)
	}
	f.cluster(f.node(1), "hold alone again", func(s *statusOf) bool { i := found(s); return i != nil && i.Owner == "n1" && len(i.Owners) == 0 })
	f.moved(f.node(1), "failover", fleetName)
	f.holds(fleetVIP, "n2")
	f.pass(5 * f.interval())
	f.still(fleetVIP, "n2")
	// In maintenance, both members leave the address to the keepalived, which is a silent backup.
	if code, text := f.cli(f.node(1), "maintenance", "on", "--reason", "new kernel"); code != 0 {
		t.Errorf("maintenance of a backup exits with %d: %s", code, text)
	}
	if code, text := f.cli(f.node(2), "maintenance", "on"); code == 0 || !strings.Contains(text, "n1 (in maintenance)") || !strings.Contains(text, "--force") {
		t.Errorf("maintenance of the last known node exits with %d: %s", code, text)
	}
	f.moved(f.node(2), "maintenance", "on", "--force")
	f.holds(fleetVIP, "n3")
	// With no other router left, a member in maintenance takes the address anyway.
	f.stop(p)
	f.eventually("a member to hold", func() bool {
		got, err := f.Holders(vipOf(fleetVIP))
		return err == nil && len(got) == 1 && got[0] != "n3"
	}, func() string { return "" })
}

// A keepalived that once held the address is remembered while it is a silent backup, and a failover
// warns about it before anything moves.
func TestFailoverWarnsOfAKeepalivedThatMayPreempt(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		switch n {
		case 2:
			return edit(t, text, "    virtual_router_id", "    nopreempt\n    virtual_router_id")
		case 3:
			return edit(t, text, "priority 150", "priority 220")
		}
		return text
	}})
	f.start(f.node(1))
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	f.cluster(f.node(1), "hear the other member", func(s *statusOf) bool { i := found(s); return i != nil && len(i.Peers) == 1 && i.Peers[0].Live })
	f.keepalived(f.node(3).Host, f.node(3).conf)
	f.stop(f.node(1).proc)
	f.holds(fleetVIP, "n3")
	if code, text := f.cli(f.node(2), "failover", fleetName); code == 0 || !strings.Contains(text, "n2 has nopreempt, and 10.7.0.3 is outside the cluster and cannot be asked to resign") {
		t.Errorf("taking it from a keepalived with nopreempt exits with %d: %s", code, text)
	}
	f.start(f.node(1))
	f.cluster(f.node(2), "know that n1 is the holder", func(s *statusOf) bool { i := found(s); return i != nil && i.Owner == "n1" && i.Held == status.ByOne })
	const named = "note: 10.7.0.3 (outside the cluster) has priority 220, and n2 has 200"
	if code, text := f.cli(f.node(2), "failover", fleetName, "--dry-run"); code != 0 || !strings.HasPrefix(text, named) {
		t.Errorf("a dry run exits with %d: %s", code, text)
	}
	f.still(fleetVIP, "n1")
	if code, text := f.cli(f.node(2), "failover", fleetName); code != 0 || !strings.HasPrefix(text, named) {
		t.Errorf("the move exits with %d: %s", code, text)
	}
	f.holds(fleetVIP, "n2")
}

// A node that was down during a later failover learns that its own override is obsolete.
func TestFailoverSupersedesEarlierOnes(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.moved(f.node(1), "failover", fleetName, "--to", "n2")
	f.powerOff(f.node(2))
	f.holds(fleetVIP, "n1")
	f.moved(f.node(1), "failover", fleetName, "--to", "n3")
	if code, text := f.cli(f.node(3), "maintenance", "n2"); code != 1 || !strings.Contains(text, "n2 is unreachable") {
		t.Errorf("querying the maintenance of a node that is off exits with %d: %s", code, text)
	}
	f.powerOn(f.node(2))
	f.joined()
	f.pass(2 * f.down(2))
	f.still(fleetVIP, "n3")
	if i := f.instance(f.node(2).Host, fleetName); i.EffectivePriority != i.Priority {
		t.Errorf("n2 has priority %d of %d, %+v", i.EffectivePriority, i.Priority, i.Terms)
	}
}

// simulate can predict the return of a node that is off, because the others know its configuration,
// whether that was its own file or a pushed version.
func TestSimulateKnowsTheConfigurationOfANodeThatIsOff(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	want := regexp.MustCompile(`^initially\n  n1 is off\n  VI_1  n2\nn1 starts\n  VI_1  n1  without a holder for 10ms\n$`)
	answers := func() {
		t.Helper()
		f.powerOff(f.node(1))
		f.holds(fleetVIP, "n2")
		if code, text := f.cli(f.node(3), "simulate", "n1 starts"); code != 0 || !want.MatchString(text) {
			t.Errorf("it exits with %d:\n%s", code, text)
		}
	}
	f.eventually("n3 to keep the others' files", func() bool {
		_, files := f.code(f.node(3).Host, "ls", "/var/lib/keepmesh/last")
		return len(strings.Fields(files)) == 2
	}, func() string { return "" })
	answers()
	f.powerOn(f.node(1))
	f.joined()
	if code, text := f.cli(f.node(3), "config", "push", "--yes", "--now"); code != 0 {
		t.Fatalf("the push exits with %d:\n%s", code, text)
	}
	answers()
}

// Maintenance survives a restart of the daemon and a reboot, and the node takes its addresses back
// when it ends.
func TestMaintenanceOutlivesARestart(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	first := f.node(1)
	if code, text := f.cli(f.node(3), "maintenance", "n1"); code != 3 {
		t.Errorf("the query before the maintenance exits with %d: %s", code, text)
	}
	for _, args := range [][]string{{"maintenance", "n9"}, {"maintenance", "on", "n9"}} {
		if code, text := f.cli(f.node(3), args...); code != 1 || !strings.Contains(text, `there is no node "n9"; the nodes are n1, n2, n3`) {
			t.Errorf("%q exits with %d: %s", args, code, text)
		}
	}
	f.moved(f.node(3), "maintenance", "on", "n1", "--reason", "new kernel", "--for", "1h")
	f.holds(fleetVIP, "n2")
	f.stop(first.proc)
	f.start(first)
	f.joined()
	var text string
	f.eventually("n3 to know it while n1 is off", func() bool { // only after n1 has gossiped it
		f.powerOff(first)
		var code int
		code, text = f.cli(f.node(3), "maintenance", "n1")
		f.powerOn(first)
		f.joined()
		return code == 0 && strings.Contains(text, "n1 has been in maintenance for") && strings.Contains(text, ": new kernel")
	}, func() string { return text })
	from := lab.Now()
	f.pass(2 * f.down(1))
	f.alone(from, "n2", 0)
	f.shows(f.node(2), `n1 has been in maintenance for .*: new kernel`)
	if code, text := f.cli(f.node(3), "maintenance", "n1", "--json"); code != 0 || !strings.Contains(text, `"in_maintenance": true`) {
		t.Errorf("the query during the maintenance exits with %d: %s", code, text)
	}
	if code, text := f.cli(f.node(3), "maintenance", "off", "n1"); code != 0 {
		t.Errorf("maintenance off exits with %d: %s", code, text)
	}
	f.holds(fleetVIP, "n1")
}
