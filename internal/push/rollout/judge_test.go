package rollout

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func said(name string, runs bool, state string, failing ...string) Seen {
	return Seen{Node: name, Runs: runs, Failing: failing, Instances: []Instance{{Name: "VI_1", VIPs: []string{"10.0.0.1/24"}, State: state, Reason: "why"}}}
}

func written(s Seen, vip string) Seen {
	s.Instances[0].VIPs = []string{vip}
	return s
}

func TestWhatCountsAgainstAVersion(t *testing.T) {
	well := []Seen{said("a", false, "MASTER"), said("b", false, "BACKUP"), said("c", false, "BACKUP")}
	for _, c := range []struct {
		name        string
		before      []Seen
		after       []Seen
		unreachable string
		beside      string
		want        string // part of the reason; empty: no rollback
		within      time.Duration
	}{
		{name: "all is well", after: []Seen{said("a", false, "MASTER"), said("b", true, "BACKUP"), said("c", true, "BACKUP")}},
		{name: "an instance in FAULT", after: []Seen{said("a", false, "MASTER"), said("b", true, "FAULT")}, want: "VI_1 is in FAULT on b", within: 2 * time.Second},
		{name: "it was in FAULT before", before: []Seen{said("a", false, "MASTER"), said("b", false, "FAULT")}, after: []Seen{said("a", false, "MASTER"), said("b", true, "FAULT")}},
		{name: "an unchanged node is in FAULT too", after: []Seen{said("a", false, "MASTER"), said("b", true, "FAULT"), said("c", false, "FAULT")}},
		{name: "only an unchanged node is in FAULT", after: []Seen{said("a", true, "MASTER"), said("b", false, "FAULT")}},
		{name: "no holder", after: []Seen{said("a", true, "BACKUP"), said("b", true, "BACKUP")}, want: "no node holds 10.0.0.1/24 any more", within: 1500 * time.Millisecond},
		{name: "nobody held it before", before: []Seen{said("a", false, "BACKUP")}, after: []Seen{said("a", true, "BACKUP")}},
		{name: "two holders", after: []Seen{said("a", false, "MASTER"), said("b", true, "MASTER")}, want: "a and b both hold", within: 5 * time.Second},
		{name: "two holders with different prefix lengths", after: []Seen{said("a", false, "MASTER"), written(said("b", true, "MASTER"), "10.0.0.1/32")}, want: "a and b both hold", within: 5 * time.Second},
		{name: "no holder after a change of the prefix length", after: []Seen{written(said("a", true, "BACKUP"), "10.0.0.1/32"), written(said("b", true, "BACKUP"), "10.0.0.1/32")}, want: "no node holds 10.0.0.1/32 any more", within: 1500 * time.Millisecond},
		{name: "nobody reaches it", after: []Seen{said("a", true, "MASTER"), said("b", true, "BACKUP")}, unreachable: "10.0.0.1/24", want: "no neighbour reaches 10.0.0.1/24, which a holds", within: time.Second},
		{name: "a duplicate IP", after: []Seen{said("a", true, "MASTER"), said("b", true, "BACKUP")}, beside: "10.0.0.1/24", want: "another host answers for 10.0.0.1/24 beside a", within: 1200 * time.Millisecond},
		{name: "a duplicate IP for a new address", after: []Seen{said("a", true, "MASTER"), written(said("b", true, "MASTER"), "10.0.0.9/24")}, beside: "10.0.0.9/24"},
		{name: "a check fails", after: []Seen{said("a", false, "MASTER"), said("b", true, "BACKUP", "web:80")}, want: "web:80 fails on b", within: 2 * time.Second},
		{name: "it fails everywhere", after: []Seen{said("a", false, "MASTER", "web:80"), said("b", true, "BACKUP", "web:80")}},
		{name: "the version removes the address, and other nodes have yet to switch", after: []Seen{written(said("a", true, "MASTER"), "10.0.0.9/24"), said("b", false, "BACKUP")}},
		{name: "the instance is gone from all", after: []Seen{{Node: "a", Runs: true}, {Node: "b", Runs: true}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.before == nil {
				c.before = well
			}
			j := Judge{Baseline: Before(c.before, Answered{})}
			var answered Answered
			if c.unreachable != "" {
				answered.None = []string{c.unreachable}
			}
			if c.beside != "" {
				answered.Several = []string{c.beside}
			}
			for now := time.Duration(0); now <= 10*time.Second; now += 100 * time.Millisecond {
				for i := range c.after {
					c.after[i].At = now
				}
				answered.At = now
				bad, any := j.Look(now, c.after, answered)
				if !any {
					continue
				}
				if now == 0 {
					t.Errorf("it counts at once, although every handover has a moment without a holder")
				}
				if c.want == "" || !strings.Contains(bad.Why, c.want) || now > c.within {
					t.Errorf("after %s: %s", now, bad.Why)
				}
				return
			}
			if c.want != "" {
				t.Errorf("%q is not reported", c.want)
			}
		})
	}
}

// If the holder dies, that is reported as the cause, not the version that other nodes have on trial.
func TestDeadHolderIsNamed(t *testing.T) {
	nodes := []Seen{said("a", false, "MASTER"), said("b", true, "BACKUP")}
	j := Judge{Baseline: Before(nodes, Answered{})}
	for now := time.Duration(0); now <= 5*time.Second; now += 100 * time.Millisecond {
		nodes[1].At = now
		unreachable := Answered{At: now}
		if now >= time.Second { // it dies
			unreachable.None = []string{"10.0.0.1/24"}
		} else {
			nodes[0].At = now
		}
		if bad, any := j.Look(now, nodes, unreachable); any {
			if !strings.HasPrefix(bad.Why, "a is unreachable") {
				t.Errorf("after %s: %s", now, bad.Why)
			}
			return
		}
	}
	t.Error("nothing is reported")
}

// A busy holder reports nothing for a while, and its successor's report takes time. That does not
// mean that the address has no holder.
func TestStaleReportsAreNotJudged(t *testing.T) {
	nodes := []Seen{said("a", true, "MASTER"), said("b", true, "BACKUP"), said("c", false, "BACKUP")}
	j := Judge{Baseline: Before(nodes, Answered{})}
	look := func(from, to time.Duration) (Bad, bool) {
		for now := from; now < to; now += 100 * time.Millisecond {
			for i := range nodes {
				if nodes[i].Node != "a" {
					nodes[i].At = now
				}
			}
			if bad, any := j.Look(now, nodes, Answered{At: from, None: []string{"10.0.0.1/24"}, Several: []string{"10.0.0.1/24"}}); any {
				return bad, any
			}
		}
		return Bad{}, false
	}
	if bad, any := look(0, 8*time.Second); any {
		t.Errorf("a's stale report counts: %s", bad.Why)
	}
	// Its last report was that it released the address.
	nodes[0].Instances[0].State, nodes[0].At = "BACKUP", 8*time.Second
	if bad, any := look(8*time.Second, 16*time.Second); any {
		t.Errorf("a has not reported since, but it counts: %s", bad.Why)
	}
	nodes[0].At = 16 * time.Second
	if _, any := look(16*time.Second, 17*time.Second); !any {
		t.Error("all nodes report that there is no holder, but it does not count")
	}
}

// With long advert intervals, the takeover after a resignation takes longer.
func TestSlowTakeoverIsNoLoss(t *testing.T) {
	for down, want := range map[time.Duration]time.Duration{0: graceNone, 3609 * time.Millisecond: 1403 * time.Millisecond, 15 * time.Second: 5200 * time.Millisecond} {
		nodes := []Seen{said("a", true, "MASTER"), said("b", true, "BACKUP")}
		nodes[1].Instances[0].DownMS = down.Milliseconds()
		j := Judge{Baseline: Before(nodes, Answered{})}
		nodes[0].Instances[0].State = "BACKUP"
		for now := time.Duration(0); ; now += time.Millisecond {
			nodes[0].At, nodes[1].At = now, now
			if _, bad := j.Look(now, nodes, Answered{}); bad {
				if now != want {
					t.Errorf("where a takeover takes up to %s, an address is missed after %s, not %s", down, now, want)
				}
				break
			}
			if now > time.Minute {
				t.Fatal("the missing holder is never reported")
			}
		}
	}
}

func TestHoldersAreLastAndOneAtATime(t *testing.T) {
	got := Steps([]Candidate{{"a", 2}, {"b", 0}, {"c", 0}, {"d", 1}, {"e", 0}})
	if want := [][]string{{"e"}, {"c", "b"}, {"d"}, {"a"}}; len(got) != len(want) || strings.Join(got[1], " ") != "c b" || got[0][0] != "e" || got[2][0] != "d" || got[3][0] != "a" {
		t.Errorf("the order is %v, not %v", got, want)
	}
}

// A node reads that the version is kept before the leader's next poll. No node is told to roll back
// before the log says so.
func TestKeptVersionIsNotUndoneOnOneNode(t *testing.T) {
	m := New(Plan{Steps: [][]string{{"a", "b"}}}, Trying, "", 0)
	at := time.Duration(0)
	tell := func(e Event) []Action {
		at += 10 * time.Millisecond
		return m.Step(at, e)
	}
	for _, runs := range []bool{false, true} {
		tell(Report{Node: "a", Asked: at, Runs: runs})
		tell(Report{Node: "b", Asked: at, Runs: runs})
	}
	if m.phase != Keeping {
		t.Fatalf("the push is %s", m.phase)
	}
	want := []Action{ToWrite{Undoing}}
	if got := tell(Report{Node: "a", Asked: at}); !cmp.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	want = []Action{ToGoBack{Node: "b"}}
	if got := tell(Recorded{Phase: Undoing}); !cmp.Equal(got, want) {
		t.Errorf("once the log says so: got %v, want %v", got, want)
	}
}

// An operator aborts a push through the log, so the leader learns the reason only there. Its orders
// give the nodes the same reason that the history shows.
func TestReasonInTheLogIsAdopted(t *testing.T) {
	const reason = "aborted by root"
	for name, earlier := range map[string]Event{
		"a healthy push": Tick{},
		"the leader's own reason is not recorded": Bad{Node: "a", Why: "a check fails"},
	} {
		m := New(Plan{Steps: [][]string{{"a", "b"}}}, Trying, "", 0)
		m.Step(time.Second, earlier)
		m.Step(time.Second, Recorded{Phase: Undoing, Why: reason})
		if m.Why() != reason {
			t.Errorf("%s: got the reason %q, want %q", name, m.Why(), reason)
		}
	}
}

// Another leader resumes a confirmed push, and one node is late.
func TestSuccessorWaitsForALateNode(t *testing.T) {
	m := New(Plan{Steps: [][]string{{"a"}, {"b"}}, Confirm: time.Minute}, Confirming, "", 0)
	m.Step(time.Second, Report{Node: "a", Asked: time.Second, Runs: true})
	if got := m.Step(2*time.Second, Confirmed{}); len(got) > 0 || m.Why() != "" {
		t.Errorf("got %v: %s", got, m.Why())
	}
	want := []Action{ToWrite{Keeping}}
	if got := m.Step(3*time.Second, Report{Node: "b", Asked: 3 * time.Second, Runs: true}); !cmp.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// If all nodes must switch at once, none switches before all are reachable.
func TestSimultaneousSwitchWaitsForAllNodes(t *testing.T) {
	for _, atOnce := range []bool{false, true} {
		m := New(Plan{Steps: [][]string{{"a", "b"}}, AtOnce: atOnce}, Trying, "", 0)
		m.node("a").state, m.node("b").state = previous, previous
		now := Fresh + time.Second
		m.node("a").heard = now
		if told := len(m.Step(now, Tick{})) > 0; told == atOnce {
			t.Errorf("at once: %v; b is late, and a is told: %v", atOnce, told)
		}
		if got := m.Step(now, Report{Node: "b", Asked: now}); atOnce && len(got) != 2 {
			t.Errorf("both can be reached: %v", got)
		}
	}
}

// A new leader may compute another order, since a silent node counts as a holder. The final watch
// starts when the last node has switched, whichever that was.
func TestFinalWatchHasFullLengthInAnyOrder(t *testing.T) {
	m := New(Plan{Steps: [][]string{{"a"}, {"b"}, {"c"}}, Watch: 2 * time.Second, AtEnd: 8 * time.Second}, Trying, "", 0)
	const switched = 10 * time.Second // when b switches; the other nodes did so before
	for now := time.Duration(0); now < time.Minute; now += 100 * time.Millisecond {
		for _, name := range []string{"a", "b", "c"} {
			m.Step(now, Report{Node: name, Asked: now, Runs: name != "b" || now >= switched})
		}
		m.Step(now, Probed{Asked: now})
		if m.phase != Trying {
			if watched := now - switched; m.phase != Keeping || watched < 8*time.Second {
				t.Errorf("%s after %s", m.phase, watched)
			}
			return
		}
	}
	t.Error("it is never kept")
}

// A holder that waits for its demotion scripts leaves the address without a holder for longer than
// the grace period.
func TestSlowHandoverDoesNotCountAgainstAVersion(t *testing.T) {
	j := Judge{Baseline: Before([]Seen{said("a", false, "MASTER"), said("b", false, "BACKUP")}, Answered{})}
	judge := func(now time.Duration, handingOver bool) bool {
		a, b := said("a", true, "BACKUP"), said("b", true, "BACKUP")
		a.At, b.At = now, now
		a.HandingOver = handingOver
		_, bad := j.Look(now, []Seen{a, b}, Answered{})
		return bad
	}
	const ended = 3 * time.Second
	for now := time.Duration(0); now <= ended; now += 250 * time.Millisecond {
		if judge(now, now > 0 && now < ended) || !j.Doubts {
			t.Fatalf("after %v the version is rolled back, or the push continues without a holder", now)
		}
	}
	if !judge(ended+graceNone, false) {
		t.Error("the version stays although no node has taken over")
	}
}

// The nodes stall for the whole final watch, so no probe could have found a keepalived that holds too.
func TestFinalWatchCountsProbes(t *testing.T) {
	for name, c := range map[string]struct{ doubtful, want int }{
		"nothing is found": {0, clearRounds}, "a doubt ends": {3, 3 + clearRounds}, "a doubt stays": {100, maxRounds},
	} {
		m := New(Plan{Steps: [][]string{{"a"}}, AtEnd: 7 * time.Second}, Trying, "", 0)
		m.Step(0, Report{Node: "a", Runs: true})
		m.Step(time.Second, Probed{})
		now, rounds := 8*time.Second, 0
		m.Step(now, Probed{Asked: time.Second})
		m.Step(now, Report{Node: "a", Asked: now, Runs: true})
		for ; m.phase == Trying; rounds++ {
			now += 250 * time.Millisecond
			m.Step(now, Probed{Asked: now, IsDoubtful: rounds < c.doubtful})
		}
		if m.phase != Keeping || rounds != c.want {
			t.Errorf("%s: %s after %d rounds, want keeping after %d", name, m.phase, rounds, c.want)
		}
	}
}

// A report can fall between the failure of a check and the FAULT that follows it.
func TestRollbackNamesTheFaultThatFollowsACheck(t *testing.T) {
	report := func(at time.Duration, i Instance) []Seen {
		return []Seen{{Node: "a", At: at, Runs: true, Failing: []string{"script:web"}, Instances: []Instance{i}}}
	}
	j := Judge{}
	j.Look(0, report(0, Instance{Name: "VI_1", State: "BACKUP"}), Answered{})
	inFault := Instance{Name: "VI_1", State: "FAULT", FaultChecks: []string{"script:web"}}
	if bad, _ := j.Look(graceWrong, report(graceWrong, inFault), Answered{}); !strings.HasPrefix(bad.Why, "VI_1 is in FAULT on a") {
		t.Errorf("the reason is %q", bad.Why)
	}
}
