package grace

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

const (
	ms       = time.Millisecond
	interval = 100 * ms
	web      = "script:web"
)

var (
	vi        = Owner{Name: "VI"}
	instances = []Instance{
		{Name: "VI", Group: "G", Checks: []string{web}},
		{Name: "weighted", Checks: []string{web}, Weighted: true},
		{Name: "other", Checks: []string{"script:other"}},
	}
)

// node runs the check web every interval, with rise 1 and fall 1.
type node struct {
	Machine
	t    *testing.T
	now  time.Time
	down bool
}

func newNode(t *testing.T) *node {
	n := &node{t: t, now: time.Unix(1000, 0)}
	n.Configure(instances)
	return n
}

func (n *node) step(ok bool) {
	n.now = n.now.Add(interval)
	if at := n.Deadline(); !at.IsZero() && !n.now.Before(at) {
		n.Advance(n.now)
	}
	deferred := n.Defers(n.now, web, Result{Began: n.now, OK: ok, Decisive: !ok && !n.down})
	n.down = !ok && !deferred
}

func (n *node) pass(d time.Duration) {
	for range d / interval {
		n.step(true)
	}
}

// survive fails the check for d, and expects it to stay up.
func (n *node) survive(d time.Duration) {
	n.t.Helper()
	for range d / interval {
		if n.step(false); n.down {
			n.t.Fatalf("the check is down within %s", d)
		}
	}
}

// die fails the check, and expects it to go down after exactly want. The node then loses VI.
func (n *node) die(want time.Duration) {
	n.t.Helper()
	began := n.now
	for !n.down && n.now.Sub(began) < time.Hour {
		n.step(false)
	}
	if got := n.now.Sub(began); got != want {
		n.t.Fatalf("the check is down after %s, want %s", got, want)
	}
	n.SetHeld("VI", false)
	n.step(true)
}

func (n *node) start(owner Owner) RunID {
	id, _ := n.ScriptStarted(n.now, owner)
	return id
}

func (n *node) takeOver() { n.TookOver(n.now, "VI") }

// promote takes over, and runs a script that ends at once.
func (n *node) promote(outcome Outcome) RunID {
	n.takeOver()
	id := n.start(vi)
	n.ScriptEnded(n.now, id, outcome)
	return id
}

func (n *node) failEarly(times int) {
	n.t.Helper()
	for range times {
		n.takeOver()
		n.pass(1500 * ms)
		n.die(interval)
	}
}

func (n *node) wantDamped(want bool) {
	n.t.Helper()
	if got := slices.Contains(n.Damped(), web); got != want {
		n.t.Fatalf("damped is %t, want %t", got, want)
	}
}

func (n *node) wantYields(instance string, want bool) {
	n.t.Helper()
	if _, got := n.Yields(instance); got != want {
		n.t.Fatalf("%s yields: %t, want %t", instance, got, want)
	}
}

// restart replaces the Machine as `keepmesh restart` does.
func (n *node) restart() {
	n.t.Helper()
	var saved []Saved
	text, err := json.Marshal(n.Save(n.now))
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	n.Machine = Machine{}
	n.Configure(instances)
	n.Inherit(n.now, saved)
}

func runAll(t *testing.T, cases map[string]func(*node)) {
	for name, run := range cases {
		t.Run(name, func(t *testing.T) { run(newNode(t)) })
	}
}

func TestGrace(t *testing.T) {
	runAll(t, map[string]func(*node){
		"a takeover without a script has none": func(n *node) {
			n.takeOver()
			n.die(interval)
		},
		"the script of another instance gives none": func(n *node) {
			n.takeOver()
			n.start(Owner{Name: "other"})
			n.die(interval)
		},
		"a script restarts the service, which dies later": func(n *node) {
			n.takeOver()
			id := n.start(vi)
			n.pass(time.Second)
			n.survive(8 * time.Second)
			n.ScriptEnded(n.now, id, Succeeded)
			n.pass(time.Second)
			n.die(interval)
			n.wantDamped(false)
		},
		"the script of a sync group": func(n *node) {
			n.takeOver()
			n.start(Owner{Name: "G", IsGroup: true})
			n.survive(time.Second)
		},
		"a script that runs again on a settled holder": func(n *node) {
			n.promote(Succeeded)
			n.pass(time.Minute)
			n.start(vi)
			n.survive(time.Second)
		},
		"a script hangs": func(n *node) {
			n.takeOver()
			n.start(vi)
			n.pass(4 * time.Second)
			n.die(6 * time.Second)
		},
		"a script returns before the service stops": func(n *node) {
			n.promote(Succeeded)
			n.pass(500 * ms)
			n.die(5500 * ms)
		},
		"the service dies a second after a short script": func(n *node) {
			n.promote(Succeeded)
			n.pass(900 * ms)
			n.die(interval)
		},
		"a slow result from before the restart settles nothing": func(n *node) {
			n.promote(Succeeded)
			n.Defers(n.now.Add(time.Second), web, Result{Began: n.now, OK: true})
			n.survive(time.Second)
		},
		"a script fails": func(n *node) {
			n.promote(Failed)
			n.die(1500 * ms)
		},
		"a background process restarts the service later": func(n *node) {
			n.promote(Background)
			n.pass(3 * time.Second)
			n.die(7 * time.Second)
		},
		"the background process is the restarted service": func(n *node) {
			n.promote(Background)
			n.survive(time.Second)
			n.pass(interval)
			n.die(interval)
		},
		"a background process ends without harm": func(n *node) {
			id := n.promote(Background)
			n.pass(time.Second)
			n.ScriptEnded(n.now, id, Succeeded)
			n.pass(time.Second)
			n.die(interval)
		},
		"further scripts do not defer a failure for ever": func(n *node) {
			n.promote(Succeeded)
			for range 3 {
				n.survive(3 * time.Second)
				n.start(vi)
			}
			n.die(time.Second + interval)
		},
		"a slow script has only the rest of its grace after its end": func(n *node) {
			n.takeOver()
			id := n.start(vi)
			n.pass(8 * time.Second)
			n.ScriptEnded(n.now, id, Succeeded)
			n.die(2 * time.Second)
		},
		"an expired grace is not given again": func(n *node) {
			n.promote(Failed)
			for !n.down {
				n.step(false)
			}
			n.Defers(n.now, web, Result{OK: true})
			n.down = false
			n.die(interval)
		},
		"a hung script is forgotten": func(n *node) {
			n.start(vi)
			n.now = n.now.Add(MaxGrace)
			n.Advance(n.now)
			if saved := n.Save(n.now); len(saved) > 0 {
				n.t.Errorf("the state is %+v", saved)
			}
		},
		"a restart does not lengthen it": func(n *node) {
			n.promote(Succeeded)
			n.survive(5 * time.Second)
			n.restart()
			n.start(vi)
			n.die(5*time.Second + interval)
		},
		"a restart keeps it short after a failed script": func(n *node) {
			n.promote(Failed)
			n.restart()
			n.die(1500 * ms)
		},
		"a reload keeps it": func(n *node) {
			n.promote(Succeeded)
			n.survive(time.Second)
			n.Configure(instances)
			n.die(5 * time.Second)
		},
		"a restart keeps it": func(n *node) {
			n.promote(Succeeded)
			n.survive(time.Second)
			n.restart()
			n.die(5 * time.Second)
		},
		"it ends when the check goes down by other means": func(n *node) {
			n.promote(Succeeded)
			n.survive(time.Second)
			n.Defers(n.now, web, Result{Began: n.now})
			if s := n.State(web); s.Deferred {
				n.t.Errorf("the state is %+v", s)
			}
		},
	})
}

func TestGraceOnABackup(t *testing.T) {
	notify := func(n *node) { n.ScriptEnded(n.now, n.start(vi), Succeeded) }
	runAll(t, map[string]func(*node){
		"it starts short, and grows without an alarm": func(n *node) {
			for _, want := range []time.Duration{1500 * ms, 6 * time.Second, 12 * time.Second} {
				notify(n)
				n.die(want)
			}
			n.wantDamped(false)
		},
		"the backup lets others go first meanwhile": func(n *node) {
			notify(n)
			n.wantYields("VI", false)
			n.survive(time.Second)
			n.wantYields("VI", true)
			n.wantYields("weighted", true)
			n.wantYields("other", false)
			n.pass(interval)
			n.wantYields("VI", false)
		},
		"it is full if the node holds another instance": func(n *node) {
			n.SetHeld("weighted", true)
			notify(n)
			n.survive(5 * time.Second)
			n.wantYields("weighted", false)
		},
	})
}

func TestDamping(t *testing.T) {
	runAll(t, map[string]func(*node){
		"failovers a few seconds apart stay quick": func(n *node) {
			for range 20 {
				n.promote(Succeeded)
				n.pass(2 * time.Second)
				n.die(interval)
			}
			n.wantDamped(false)
		},
		"early failures that are rare stay quick": func(n *node) {
			for range 5 {
				n.failEarly(2)
				n.pass(CalmTime)
			}
			n.wantDamped(false)
		},
		"a backup's failures do not count": func(n *node) {
			for range 5 {
				n.ScriptEnded(n.now, n.start(vi), Succeeded)
				n.pass(time.Second)
				n.die(interval)
			}
			n.wantDamped(false)
		},
		"one takeover counts once": func(n *node) {
			n.takeOver()
			for range 5 {
				n.step(false)
				n.step(true)
			}
			n.wantDamped(false)
		},
		"a backup's grace after an expired one is no repetition": func(n *node) {
			n.promote(Succeeded)
			n.die(6 * time.Second)
			n.start(vi)
			n.survive(time.Second)
			n.wantDamped(false)
		},
		"failures count from the end of a slow script": func(n *node) {
			for range 3 {
				n.takeOver()
				id := n.start(vi)
				n.pass(3 * time.Second)
				n.ScriptEnded(n.now, id, Succeeded)
				n.pass(time.Second)
				n.die(interval)
			}
			n.wantDamped(true)
		},
		"the third early failure ends a loop": func(n *node) {
			n.failEarly(2)
			n.wantDamped(false)
			n.failEarly(1)
			n.wantDamped(true)
			n.takeOver()
			n.pass(1500 * ms)
			n.survive(3 * time.Second)
		},
		"a settled holder is still left at once": func(n *node) {
			n.failEarly(3)
			n.takeOver()
			n.pass(2 * time.Second)
			n.die(interval)
		},
		"a damped node does not preempt, unless weights need it": func(n *node) {
			n.failEarly(3)
			n.wantYields("VI", true)
			n.wantYields("weighted", false)
			n.takeOver()
			n.wantYields("VI", false)
		},
		"graces that expire double up to the bound": func(n *node) {
			for round, want := range []time.Duration{6, 12, 24, 30, 30} {
				n.promote(Succeeded)
				n.die(want * time.Second)
				n.wantDamped(round > 0)
			}
		},
		"it ends by itself": func(n *node) {
			n.failEarly(3)
			n.pass(CalmTime - time.Second)
			n.wantDamped(true)
			n.pass(time.Second)
			n.wantDamped(false)
			n.wantYields("VI", false)
			n.failEarly(1)
		},
		"it lasts while it is needed": func(n *node) {
			n.failEarly(3)
			n.pass(CalmTime - 10*time.Second)
			n.takeOver()
			n.survive(time.Second)
			n.pass(20 * time.Second)
			n.wantDamped(true)
		},
		"a restart keeps it, and its end": func(n *node) {
			n.failEarly(2)
			n.restart()
			n.failEarly(1)
			n.restart()
			n.wantDamped(true)
			n.pass(CalmTime)
			n.wantDamped(false)
		},
	})
}

// Without the probe, a check with a long interval would blame a script for a later failure.
func TestCheckIsProbedOnceAfterAScript(t *testing.T) {
	n := newNode(t)
	id := n.promote(Background)
	n.pass(time.Second)
	n.ScriptEnded(n.now, id, Succeeded)
	at := n.Deadline()
	if want := n.now.Add(settleTime); !at.Equal(want) {
		t.Fatalf("the deadline is %v, want %v", at, want)
	}
	if got := n.Advance(at); !slices.Equal(got, []string{web}) {
		t.Errorf("the probes are %v", got)
	}
	if next := n.Deadline(); !next.IsZero() {
		t.Errorf("another deadline follows at %v", next)
	}
}
