package e2e

import (
	"fmt"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	checkScript   = "/etc/keepalived/check"
	passingScript = "#!/bin/sh\nexit 0\n"
	failingScript = "#!/bin/sh\nexit 1\n"
)

// checkedText returns a configuration with short adverts, whose instance tracks a script.
func checkedText(weight int, more string, vips ...string) string {
	const head = "vrrp_script web {\n script %s\n user root\n interval 0.2\n timeout 3\n weight %d\n}\n"
	return fmt.Sprintf(head, checkScript, weight) + pushText("version 3\nadvert_int 0.3\ntrack_script {\n web\n}\n"+more, vips...)
}

// pushApart gives each node of a pair another address while its peer is down. n1 must be stopped, and stays so.
func (f *fleet) pushApart(n1, n2 *member) {
	f.pushed(n2, checkedText(-100, "", second+"/24"), "--now")
	f.stop(n2.proc)
	f.start(n1)
	f.holds(fleetVIP, "n1")
	f.pushed(n1, checkedText(-100, "", thirdVIP+"/24"), "--now")
	f.stop(n1.proc)
	f.start(n2)
}

// newCheckedPair returns a pair that runs checkedText, with n1 stopped.
func newCheckedPair(t *testing.T) (f *fleet, n1, n2 *member) {
	t.Helper()
	f, n1, n2 = newPushedPair(t, pushText(""))
	for _, m := range f.nodes {
		f.write(m.Host, checkScript, 0o700, passingScript)
	}
	f.pushed(n1, checkedText(-100, ""), "--now")
	f.cluster(n1, "end the trial", func(s *statusOf) bool { return !s.Config.Trial })
	f.stop(n1.proc)
	return f, n1, n2
}

// VRRP's timer may expire before a starting node has met its peer in the cluster.
func TestNodeInAConflictDoesNotPreemptBeforeItKnows(t *testing.T) {
	t.Parallel()
	f, n1, n2 := newCheckedPair(t)
	f.pushApart(n1, n2)
	f.holds(fleetVIP, "n2")
	fault := f.cutPort(7946)
	since := lab.Now()
	f.start(n1)
	f.verdict(n1, "outdated")
	f.heal(fault)
	f.cluster(n1, "have a quorum", func(s *statusOf) bool { return s.Quorum.Have })
	f.alone(since, "n2", f.down(1))
}

func TestOutdatedNodeReplacesAHolderWhoseWeightedCheckFails(t *testing.T) {
	t.Parallel()
	for name, outdate := range map[string]func(f *fleet, n1, n2 *member){
		"it was removed": func(f *fleet, n1, n2 *member) {
			f.exits(n2, "cluster remove n1 --force", 0)
		},
		"a conflict": (*fleet).pushApart,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, n1, n2 := newCheckedPair(t)
			outdate(f, n1, n2)
			f.holds(fleetVIP, "n2")
			f.start(n1)
			f.verdict(n1, "outdated")
			f.write(n2.Host, checkScript, 0o700, failingScript)
			f.holds(fleetVIP, "n1")
		})
	}
}

func TestReturningNodeLacksACheckScript(t *testing.T) {
	t.Parallel()
	f, n1, n2 := newPushedPair(t, pushText("version 3\nadvert_int 0.3"))
	f.stop(n1.proc)
	f.write(n2.Host, checkScript, 0o700, passingScript)
	f.pushed(n2, checkedText(0, ""), "--now")
	f.holds(fleetVIP, "n2")
	since := lab.Now()
	f.start(n1)
	f.joined()
	f.alone(since, "n2", f.down(1))
	f.exits(n2, "status --check", 1, "only as a last resort")

	f.write(n2.Host, checkScript, 0o700, failingScript)
	f.holds(fleetVIP, "n1")
	f.write(n2.Host, checkScript, 0o700, passingScript)
	f.holds(fleetVIP, "n2")

	f.write(n1.Host, checkScript, 0o700, passingScript)
	f.holds(fleetVIP, "n1")
	f.withoutAlarms(n2)
}

// Both nodes are restored as the manual says. Only the survivor's archive has its push.
func TestPairIsRestoredWithASurvivorsPush(t *testing.T) {
	t.Parallel()
	f, n1, n2 := newPushedPair(t, pushText(""))
	f.stop(n1.proc)
	f.pushed(n2, pushText("", second+"/24"), "--now")
	f.cluster(n2, "end the trial", func(s *statusOf) bool { return !s.Config.Trial })
	f.stop(n2.proc)
	for _, m := range f.nodes {
		f.shell(m.Host, "cd /var/lib/keepmesh && tar cf ../backup.tar config && rm -r ./* && tar xf ../backup.tar")
	}
	f.startAll()
	f.version(n1, 2)
	f.exits(n1, "config push --yes --now", 0)
	f.holds(second, "n1")
	f.withoutAlarms(n1)
}
