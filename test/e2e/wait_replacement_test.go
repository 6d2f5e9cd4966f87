package e2e

import (
	"strings"
	"testing"
)

// Between the removal of a voter and the arrival of its successor, the cluster looks like a fenced pair.
func TestWaitLastsUntilAMissingVoterCounts(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 4, expect: 3, advert: fast, mesh: underQuorum("")})
	n1, n3 := f.node(1), f.node(3)
	awaitHealth := func() { // new voters take longer than a single command may
		f.withinAMinute("status --wait to succeed", func() bool {
			code, _ := f.cli(n1, "status", "--wait", "0s")
			return code == 0
		})
	}
	f.start(n1)
	f.start(f.node(2))
	f.eventually("status --wait to name the missing seed", func() bool {
		code, text := f.cli(n1, "status", "--wait", "0s")
		return code != 0 && strings.Contains(text, "no member of the cluster at 10.7.0.3")
	}, n1.proc.Output)
	f.start(n3)
	awaitHealth()

	f.powerOff(n3)
	f.withinAMinute("n3 to be dead", func() bool {
		s, err := f.ask(n1)
		return err == nil && memberStatus(&s, "n3") == "dead"
	})
	f.mustCLI(n1, "cluster", "remove", "--yes", "--force", "n3")
	f.withinAMinute("status --wait to miss only the third voter", func() bool {
		code, text := f.cli(n1, "status", "--wait", "0s")
		if code == 0 {
			t.Fatalf("status --wait succeeds with two voters:\n%s", text)
		}
		return strings.Contains(text, "only 2 voters, but bootstrap_expect is 3")
	})
	if s, err := f.ask(n1); err != nil || s.Quorum.Settling != "" {
		t.Errorf("config push --wait would wait for %q (%v)", s.Quorum.Settling, err)
	}
	f.start(f.node(4))
	awaitHealth()
	f.powerOff(n1)
	f.holds(fleetVIP, "n2")
}
