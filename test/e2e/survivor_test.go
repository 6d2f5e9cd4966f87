package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

const thirdVIP = "10.7.0.102"

// newPushedPair returns two running nodes with a pushed configuration.
func newPushedPair(t *testing.T, text string) (f *fleet, n1, n2 *member) {
	t.Helper()
	f = newFleet(t, fleetOptions{nodes: 2, ipvs: true})
	f.startAll()
	f.pushed(f.node(1), text, "--now")
	for _, m := range f.nodes {
		f.cluster(m, "end the trial", func(s *statusOf) bool { return !s.Config.Trial })
	}
	return f, f.node(1), f.node(2)
}

// withoutAlarms waits until the cluster has no alarm of any severity about its quorum or its configuration.
func (f *fleet) withoutAlarms(m *member) {
	f.t.Helper()
	f.cluster(m, "have no alarm", func(s *statusOf) bool {
		return s.Quorum.Have && s.Quorum.Alive == len(f.nodes) && !slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool {
			return slices.Contains([]string{status.OfQuorum, status.OfPair, status.OfConfig, status.OfPush}, a.Kind)
		})
	})
}

// preemptsWith waits until a node holds the fleet's address, and checks that it has another one too.
func (f *fleet) preemptsWith(m *member, vip string) {
	f.t.Helper()
	if got := f.inState(m.Host, fleetName, "MASTER").VIPs; !slices.Contains(got, vip+"/24") {
		f.t.Errorf("%s took over with %v, want also %s", m.Name(), got, vip)
	}
	f.holds(vip, m.Name())
}

func TestSurvivorOfAPairStaysOperable(t *testing.T) {
	t.Parallel()
	const servers = "virtual_server " + fleetVIP + " 80 {\n lb_kind DR\n protocol TCP\n real_server 10.7.0.31 80 {\n }\n real_server 10.7.0.32 80 {\n }\n}\n"
	f, n1, n2 := newPushedPair(t, servers+pushText(""))
	f.withoutAlarms(n1)
	reboot := func() {
		f.powerOff(n2)
		f.powerOn(n2)
		f.holds(fleetVIP, "n2")
	}
	f.powerOff(n1)
	reboot()
	f.exits(n2, "config history", 0, "1 .* active")
	f.pushed(n2, servers+pushText("", second+"/24"), "--watch", "200ms")
	f.exits(n2, "lvs drain 10.7.0.31", 0)
	f.write(n2.Host, pushFile, 0o600, pushText("fencing_policy quorum"))
	f.exits(n2, "config push --yes --now "+pushFile, 1, "cannot be turned on while n1 is unreachable")

	reboot()
	f.holds(second, "n2")
	f.exits(n2, "lvs", 0, "drain")
	f.exits(n2, "reload", 0)
	f.exits(n2, "config rollback --yes --now 1", 0, "unreachable: n1")
	f.exits(n2, "restart", 0)
	f.exits(n2, "config rollback --yes --now 2", 0, "version 4 is active")
	f.exits(n2, "status --check", 1, "version 4 was pushed to this node alone")

	f.powerOn(n1)
	f.preemptsWith(n1, second)
	f.exits(n1, "lvs", 0, "drain")
	f.withoutAlarms(n1)
	f.exits(n1, "config history", 0, "4 .* n2 .* active")
}

func TestBothNodesOfAPairWereChanged(t *testing.T) {
	t.Parallel()
	f, n1, n2 := newPushedPair(t, pushText(""))
	f.stop(n2.proc)
	f.pushed(n1, pushText("", second+"/24"), "--now")
	f.stop(n1.proc)
	f.start(n2)
	f.holds(fleetVIP, "n2")
	f.pushed(n2, pushText("", thirdVIP+"/24"), "--now")
	since := lab.Now()
	f.start(n1)
	f.cluster(n1, "report the conflict", hasConflict)
	f.alone(since, "n2", 2*f.down(1))
	f.holds(thirdVIP, "n2")
	f.exits(n2, "config diff 2 3", 1, second, thirdVIP)
	out := f.exits(n2, "status --check", 1, `version \d on n1`, `version \d on n2`)

	f.exits(n2, "config rollback --yes --now "+regexp.MustCompile(`version (\d) on n1`).FindStringSubmatch(out)[1], 0)
	f.holds(second, "n1")
	f.withoutAlarms(n2)
}

func hasConflict(s *statusOf) bool {
	return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return strings.Contains(a.Text, "configuration conflict") })
}

func TestOutdatedNodeDoesNotPreempt(t *testing.T) {
	t.Parallel()
	const fast = "version 3\nadvert_int 0.3"
	f, n1, n2 := newPushedPair(t, pushText(fast))
	f.stop(n1.proc)
	f.holds(fleetVIP, "n2")
	f.pushed(n2, pushText(fast, second+"/24"), "--now")
	staysBackup := func(f *fleet) {
		since := lab.Now()
		f.start(n1)
		f.verdict(n1, "outdated")
		f.alone(since, "n2", 3*time.Second)
	}
	f.step("the mesh is blocked", func(_ *testing.T, f *fleet) {
		faults := f.cutMesh()
		staysBackup(f)
		f.stop(n2.proc)
		f.holds(fleetVIP, "n1")
		f.stop(n1.proc)
		f.start(n2)
		f.holds(second, "n2")
		for _, fault := range faults {
			f.undo(fault)
		}
	})
	f.step("it was removed", func(_ *testing.T, f *fleet) {
		f.exits(n2, "cluster remove n1", 1, "--force")
		f.exits(n2, "cluster remove n1 --force", 0)
		staysBackup(f)
		f.powerOff(n2)
		f.holds(fleetVIP, "n1")
	})
}

// The change is not visible in the adverts, which are much faster than the mesh is to reconnect.
func TestNodeCatchesUpWhenItsLinkReturns(t *testing.T) {
	t.Parallel()
	const fast = "version 3\nadvert_int 0.1\n"
	f, n1, n2 := newPushedPair(t, pushText(fast))
	unplugged, err := n1.CarrierDown("eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.holds(fleetVIP, "n2")
	f.pushed(n2, pushText(fast+"garp_master_delay 2"), "--now")
	slowMesh := f.cutPort(7946)
	f.undo(unplugged)
	f.pass(2 * time.Second)
	f.undo(slowMesh)
	f.inState(n1.Host, fleetName, "MASTER")
	if s, err := f.ask(n1); err != nil || s.Config.Version != 2 {
		t.Errorf("n1 took over with version %d (%v), want 2", s.Config.Version, err)
	}
}

func TestPeerOfAPairIsReplaced(t *testing.T) {
	t.Parallel()
	f, n1, n2 := newPushedPair(t, pushText("", second+"/24"))
	f.powerOff(n1)
	f.holds(second, "n2")
	f.reinstall(n1)
	f.preemptsWith(n1, second)
	f.withoutAlarms(n2)

	f.stop(n1.proc)
	f.run(n1.Host, "rm", lab.MeshConf, gossipKey)
	f.powerOff(n1)
	f.pushed(n2, pushText("", thirdVIP+"/24"), "--now")
	f.exits(n2, "cluster recover --yes", 0)
	_, invitation := f.cli(n2, "cluster", "invite")
	f.boot(n1)
	f.says(f.startAsInstalled(n1), "Startup complete")
	f.exits(n1, "cluster join --yes --name n1 --replace n1 "+strings.Fields(joining.FindString(invitation))[3], 0)
	f.holds(thirdVIP, "n1")
	f.withoutAlarms(n2)

	const warning = "no node serves if either one stops.*witness.*availability"
	f.write(n2.Host, pushFile, 0o600, pushText("fencing_policy quorum"))
	f.exits(n2, "config push --yes --allow-loss --now "+pushFile, 0, warning)
	f.exits(n2, "status --wait 20s", 0)
	f.exits(n2, "status --check", 1, warning)
	f.exits(n2, "maintenance on --yes", 0, warning)
}

// Raft's calls to a silent peer take seconds to time out, and a stop does not wait for them.
func TestSurvivorStopsAtOnce(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, expect: 2})
	f.startAll()
	leader := f.leader()
	f.isolate(f.other(leader))
	f.pass(500 * time.Millisecond) // a heartbeat is under way
	began := lab.Now()
	f.stop(leader.proc)
	atMost(t, elapsed(began, lab.Now()), 2*time.Second, "the stop was slow")
}

// Maintenance for the dead node of a pair survives a reboot of the other, and reaches the node before
// it preempts.
func TestDeadPeerEntersMaintenance(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, expect: 2})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	f.powerOff(n1)
	f.exits(n2, "maintenance on n1 --for 1h --reason repair", 0, "when it returns")
	f.exits(n2, "maintenance on n9", 1)
	f.powerOff(n2)
	f.powerOn(n2)
	f.holds(fleetVIP, "n2")
	f.exits(n2, "status", 0, "n1 will enter maintenance")

	since := lab.Now()
	f.powerOn(n1)
	f.cluster(n1, "be in maintenance", func(s *statusOf) bool { return s.Maintained("n1") != nil })
	f.exits(n1, "maintenance", 0, "repair", "min more|1 h more")
	f.alone(since, "n2", 2*f.down(1))

	f.powerOff(n1)
	f.exits(n2, "maintenance off n1", 0, "when it returns")
	f.powerOn(n1)
	f.holds(fleetVIP, "n1")
}
