package rollout

import (
	"testing"
	"time"
)

func rising(node string) Seen {
	s := said(node, true, "FAULT")
	s.Pending, s.Instances[0].FaultChecks = []string{"script:web"}, []string{"script:web"}
	return s
}

func failingCheck(node, state, check string) Seen {
	s := said(node, true, state, check)
	s.Instances[0].Failing = s.Failing
	return s
}

func TestChecksAreJudgedWithAndWithoutACanary(t *testing.T) {
	const never = time.Minute
	for name, c := range map[string]struct {
		a, b        Seen
		canary, now time.Duration // when the version is rolled back
	}{
		"one fault":          {said("a", true, "MASTER"), said("b", true, "FAULT"), graceWrong, never},
		"two faults":         {said("a", true, "FAULT"), said("b", true, "FAULT"), graceWrong, graceWrong},
		"both fail":          {failingCheck("a", "MASTER", "web"), failingCheck("b", "BACKUP", "web"), graceWrong, graceWrong},
		"the last one fails": {failingCheck("a", "MASTER", "old"), failingCheck("b", "BACKUP", "old"), graceWrong, graceWrong},
		"renamed":            {said("a", true, "MASTER"), failingCheck("b", "BACKUP", "new"), never, never},
		"one rises":          {said("a", true, "MASTER"), rising("b"), never, never},
		"both rise":          {rising("a"), rising("b"), 2 * time.Second, graceRising},
	} {
		for onlyOutages, want := range map[bool]time.Duration{false: c.canary, true: c.now} {
			j := Judge{Baseline: Before([]Seen{said("a", false, "MASTER"), said("b", false, "BACKUP", "old")}, Answered{}), OnlyOutages: onlyOutages}
			j.Baseline.Rename("b", "old", "new")
			now := time.Duration(0)
			for ; now < never; now += time.Second {
				c.a.At, c.b.At = now, now
				if _, isBad := j.Look(now, []Seen{c.a, c.b}, Answered{}); isBad {
					break
				}
			}
			if now != want || j.Awaits != (len(c.b.Pending) > 0) {
				t.Errorf("%s, only outages %v: rolled back after %s, want %s; awaits %v", name, onlyOutages, now, want, j.Awaits)
			}
		}
	}
}

func TestPendingCheckExtendsTheWatchUpToItsLimit(t *testing.T) {
	for pending, want := range map[time.Duration]time.Duration{30 * time.Second: 30 * time.Second, time.Hour: 63 * time.Second} {
		m := New(Plan{Steps: [][]string{{"a"}}, Watch: time.Second, AwaitChecks: time.Minute}, Trying, "", 0)
		now := time.Duration(0)
		for m.phase == Trying {
			now += time.Second
			if now < pending {
				m.Step(now, Pending{})
			}
			m.Step(now, Report{Node: "a", Asked: now, Runs: true})
		}
		if now != want || m.phase != Keeping {
			t.Errorf("pending for %s: %s after %s, want keeping after %s", pending, m.phase, now, want)
		}
	}
}

func TestOnlyNewPendingChecksAreAwaited(t *testing.T) {
	j := Judge{Baseline: Before([]Seen{{Node: "a", Pending: []string{"old"}}}, Answered{})}
	for check, want := range map[string]bool{"old": false, "new": true} {
		j.Look(0, []Seen{{Node: "a", Runs: true, Pending: []string{check}}}, Answered{})
		if j.Awaits != want {
			t.Errorf("the %s check is awaited: %t", check, j.Awaits)
		}
	}
}
