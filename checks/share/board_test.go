package share

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

const second = Instant(time.Second)

// upByCheck is the last state reported to the balancer for each check.
type upByCheck map[ID]bool

func apply(t upByCheck, actions []Action) (assigned map[ID]bool, proposal *Propose) {
	assigned = map[ID]bool{}
	for _, a := range actions {
		switch a := a.(type) {
		case *Tell:
			t[a.ID] = a.Up
		case *Assign:
			assigned[a.ID] = a.On
		case *Propose:
			proposal = a
		}
	}
	return assigned, proposal
}

// seen returns the buckets that another node publishes when it has the same checks as b and these
// results.
func seen(b *Board, name string, results map[ID]Result) []Event {
	other := New(name)
	var configs []Check
	for n := range b.checks {
		configs = append(configs, b.checks[n].Check)
	}
	said := map[uint8][]byte{}
	note := func(actions []Action) {
		for _, a := range actions {
			if p, ok := a.(*Publish); ok {
				said[p.Bucket] = p.Data
			}
		}
	}
	note(other.Configure(0, configs))
	for id, r := range results {
		note(other.Step(0, &Local{ID: id, Result: r}))
	}
	var out []Event
	for _, at := range slices.Sorted(maps.Keys(said)) {
		out = append(out, &Seen{Node: name, Bucket: at, Data: said[at]})
	}
	return out
}

// without removes the Publish actions.
func without(actions []Action) []Action {
	return slices.DeleteFunc(actions, func(a Action) bool { _, is := a.(*Publish); return is })
}

// hear delivers another node's results to the board.
func hear(b *Board, out upByCheck, name string, results map[ID]Result) {
	for _, ev := range seen(b, name, results) {
		apply(out, b.Step(0, ev))
	}
}

func result(up bool) Result { return Result{Ran: true, Up: up} }

func TestLocalResultAppliesWithoutSharing(t *testing.T) {
	b := New("lb1")
	b.Configure(0, []Check{{ID: 1}})
	b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true, Leader: true})
	hear(b, upByCheck{}, "lb2", map[ID]Result{1: result(true)})
	got := without(b.Step(second, &Local{ID: 1, Result: result(false)}))
	want := []Action{&Tell{ID: 1, Up: false, Why: OwnResult}, &Outvoted{Checks: 1}}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestOneNodeAloneCannotTakeAServerDown(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	apply(out, b.Configure(0, []Check{{ID: 1, K: 2}, {ID: 2, K: 2, Real: 1}}))
	apply(out, b.Step(0, &Members{Alive: []string{"lb2", "lb3"}, Quorum: true, Leader: true}))
	both := map[ID]Result{1: result(true), 2: result(true)}
	hear(b, out, "lb2", both)
	hear(b, out, "lb3", both)
	for _, id := range []ID{1, 2} {
		if _, p := apply(out, b.Step(second, &Local{ID: id, Result: result(false)})); p != nil {
			t.Errorf("one of three proposes %v", p.Down)
		}
	}
	if !out[1] || !out[2] {
		t.Errorf("reported %v", out)
	}
	if st, _ := b.State(1); st.Why != Verdict || !st.Up || st.Fresh != 3 || st.Downs != 1 {
		t.Errorf("the state says %+v", st)
	}
}

func TestServerLeavesByTheResultsAndReturnsByTheLog(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	apply(out, b.Configure(0, []Check{{ID: 1, K: 2}, {ID: 2, K: 2, Real: 1}}))
	apply(out, b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true, Leader: true}))
	apply(out, b.Step(0, &Local{ID: 1, Result: result(true)}))
	apply(out, b.Step(0, &Local{ID: 2, Result: result(true)}))
	hear(b, out, "lb2", map[ID]Result{1: result(false), 2: result(true)})
	_, p := apply(out, b.Step(second, &Local{ID: 1, Result: result(false)}))
	if d := cmp.Diff(&Propose{Down: []ID{1}, Changed: 1}, p); d != "" {
		t.Fatal(d)
	}
	if out[1] {
		t.Error("a server that both nodes find dead waits for the log")
	}
	apply(out, b.Step(second, &Verdicts{Down: p.Down}))
	if out[1] || !out[2] {
		t.Errorf("reported %v", out)
	}
	// Back up: one of the two is enough, since fewer than K find it down.
	apply(out, b.Step(second, &Proposed{OK: true}))
	_, p = apply(out, b.Step(2*second, &Local{ID: 1, Result: result(true)}))
	if d := cmp.Diff(&Propose{Changed: 1}, p); d != "" {
		t.Error(d)
	}
	if out[1] {
		t.Error("reported up before the log had the verdict")
	}
}

func TestOneNodeWithTheCheckProposes(t *testing.T) {
	for leader, want := range map[string]string{"lb1": "lb1", "lb2": "lb2", "witness": "lb1"} {
		for self, other := range map[string]string{"lb1": "lb2", "lb2": "lb1"} {
			b, out := New(self), upByCheck{}
			b.Configure(0, []Check{{ID: 1, K: 2}})
			b.Step(0, &Members{Alive: []string{other, "witness"}, Quorum: true, Leader: self == leader, LeaderName: leader})
			hear(b, out, other, map[ID]Result{1: result(false)})
			if _, p := apply(out, b.Step(second, &Local{ID: 1, Result: result(false)})); (p != nil) != (self == want) {
				t.Errorf("while %s leads, %s proposes %v", leader, self, p)
			}
		}
	}
}

func TestMissingResultRevivesNoServer(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	b.Configure(0, []Check{{ID: 1, K: 1}})
	b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true})
	hear(b, out, "lb2", map[ID]Result{1: result(false)})
	hear(b, out, "lb2", nil) // it restarts before the log has the verdict
	if isUp, isTold := out[1]; isUp || !isTold {
		t.Errorf("reported %v", out)
	}
}

func TestProposalsAreMergedAndPaced(t *testing.T) {
	b := New("lb1")
	const services = 50
	var checks []Check
	found := map[ID]Result{}
	// The first server of each service fails. The second stays up, so that none is the last.
	for n := range 2 * services {
		checks = append(checks, Check{ID: ID(n + 1), K: 2, Service: int32(n % services), Real: int32(n)})
		found[ID(n+1)] = result(n >= services)
	}
	b.Configure(0, checks)
	b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true, Leader: true})
	hear(b, upByCheck{}, "lb2", found)
	for _, c := range checks[services:] {
		b.Step(0, &Local{ID: c.ID, Result: result(true)})
	}
	var proposals []int
	for n := range services {
		now := Instant(n) * Instant(time.Millisecond)
		_, p := apply(upByCheck{}, b.Step(now, &Local{ID: ID(n + 1), Result: result(false)}))
		if p != nil {
			proposals = append(proposals, p.Changed)
			b.Step(now, &Verdicts{Down: p.Down})
			b.Step(now, &Proposed{OK: true})
		}
	}
	at, ok := b.Deadline()
	if !ok || at != Instant(ProposeEvery) {
		t.Fatalf("deadline %v %v", at, ok)
	}
	_, p := apply(upByCheck{}, b.Step(at, &Tick{}))
	if p == nil || len(p.Down) != services || p.Changed != services-1 || !slices.Equal(proposals, []int{1}) {
		t.Errorf("first %v, then %+v", proposals, p)
	}
	if _, ok := b.Deadline(); ok {
		t.Error("a deadline with a proposal under way")
	}
}

func TestLocalResultAppliesWithoutQuorumOrViews(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	apply(out, b.Configure(0, []Check{{ID: 1, K: 2}, {ID: 2, K: 2, Real: 1}}))
	apply(out, b.Step(0, &Local{ID: 2, Result: result(true)}))
	apply(out, b.Step(0, &Local{ID: 1, Result: result(false)}))
	if out[1] {
		t.Error("no quorum: the local result is not reported")
	}
	apply(out, b.Step(0, &Members{Alive: []string{"lb2"}, Quorum: true}))
	if out[1] {
		t.Error("one view of two: the local result is not reported")
	}
	hear(b, out, "lb2", map[ID]Result{1: result(true)})
	if !out[1] {
		t.Error("two views, and no verdict against it: down")
	}
	apply(out, b.Step(0, &Members{Quorum: false}))
	if out[1] {
		t.Error("the quorum is lost: the local result is not reported")
	}
}

func TestTheLastHealthyServerStays(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	apply(out, b.Configure(0, []Check{{ID: 1, K: 2}, {ID: 2, K: 2, Real: 1}}))
	apply(out, b.Step(0, &Members{Alive: []string{"lb2", "lb3"}, Quorum: true}))
	down := map[ID]Result{1: result(false), 2: result(false)}
	apply(out, b.Step(0, &Local{ID: 1, Result: result(true)}))
	apply(out, b.Step(0, &Local{ID: 2, Result: result(false)}))
	hear(b, out, "lb2", down)
	hear(b, out, "lb3", down)
	apply(out, b.Step(0, &Verdicts{Down: []ID{1, 2}}))
	if !out[1] || out[2] {
		t.Fatalf("reported %v", out)
	}
	// The other server is now healthy for all nodes, so the protection ends.
	for _, name := range []string{"lb2", "lb3"} {
		hear(b, out, name, map[ID]Result{1: result(false), 2: result(true)})
	}
	apply(out, b.Step(0, &Verdicts{Down: []ID{1}}))
	if out[1] || !out[2] {
		t.Errorf("reported %v", out)
	}
}

func TestShardsAreRunByAsManyNodesAsNeeded(t *testing.T) {
	const checks, nodes = 400, 5
	for _, k := range []uint8{0, 1, 2} {
		runners := map[ID]int{}
		perNode := map[string]int{}
		for self := range nodes {
			b, out := board(self, nodes, checks, k)
			for n := range b.checks {
				if b.checks[n].assigned {
					runners[b.checks[n].ID]++
					perNode[b.self]++
				}
			}
			_ = out
		}
		want := max(int(k), 1)
		for id, n := range runners {
			if n != want {
				t.Fatalf("k %d: check %d is run by %d nodes", k, id, n)
			}
		}
		for name, n := range perNode {
			if mean := checks * want / nodes; n < mean/2 || n > mean*2 {
				t.Errorf("k %d: %s runs %d, the mean is %d", k, name, n, mean)
			}
		}
		if len(runners) != checks {
			t.Errorf("k %d: %d checks are run", k, len(runners))
		}
	}
}

// board makes node self of a cluster of nodes that all have the same checks.
func board(self, nodes, checks int, k uint8) (*Board, upByCheck) {
	name := func(n int) string { return fmt.Sprintf("lb%d", n+1) }
	b, out := New(name(self)), upByCheck{}
	configs, empty := make([]Check, checks), map[ID]Result{}
	for n := range configs {
		id := IDOf(fmt.Sprint("check", n))
		configs[n] = Check{ID: id, K: k, Sharded: true, Real: int32(n)}
		empty[id] = Result{}
	}
	apply(out, b.Configure(0, configs))
	var alive []string
	for n := range nodes {
		if n != self {
			alive = append(alive, name(n))
		}
	}
	apply(out, b.Step(0, &Members{Alive: alive, Quorum: true}))
	for _, n := range alive {
		hear(b, out, n, empty)
	}
	return b, out
}

func TestANodeThatDiesLeavesItsChecksToOthers(t *testing.T) {
	b, _ := board(0, 3, 200, 1)
	before := 0
	for n := range b.checks {
		if b.checks[n].assigned {
			before++
		}
	}
	taken := 0
	for _, a := range b.Step(second, &Members{Alive: []string{"lb2"}, Quorum: true}) {
		if a, ok := a.(*Assign); ok {
			if !a.On {
				t.Errorf("check %d is given up when a node dies", a.ID)
			}
			taken++
		}
	}
	if taken < 10 || before+taken > 140 {
		t.Errorf("%d checks, then %d more of 200", before, taken)
	}
	all := 0
	for _, a := range b.Step(second, &Members{}) {
		if a, ok := a.(*Assign); ok && a.On {
			all++
		}
	}
	if before+taken+all != 200 {
		t.Errorf("without a quorum %d of 200 are run", before+taken+all)
	}
}

func TestShardOfAnotherNodeFollowsTheVerdict(t *testing.T) {
	b, out := board(0, 3, 50, 1)
	var foreign ID
	for n := range b.checks {
		if !b.checks[n].assigned {
			foreign = b.checks[n].ID
		}
	}
	if _, ok := out[foreign]; ok {
		t.Fatal("reported before any node ran it")
	}
	hear(b, out, "lb2", map[ID]Result{foreign: result(false)})
	if _, ok := out[foreign]; ok {
		t.Fatal("reported up or down before the log has it")
	}
	apply(out, b.Step(0, &Verdicts{Down: []ID{foreign}}))
	if up, ok := out[foreign]; !ok || up {
		t.Errorf("reported %v %v", up, ok)
	}
}

func TestReloadKeepsResults(t *testing.T) {
	b, out := New("lb1"), upByCheck{}
	apply(out, b.Configure(0, []Check{{ID: 1, K: 1}, {ID: 2, K: 1, Real: 1}}))
	apply(out, b.Step(0, &Local{ID: 1, Result: result(false)}))
	apply(out, b.Step(0, &Local{ID: 2, Result: result(true)}))
	got := without(b.Configure(0, []Check{{ID: 3, K: 1}, {ID: 2, K: 1, Real: 1}, {ID: 1, K: 1, Real: 2}}))
	if len(got) != 0 {
		t.Errorf("a reload reports %v", got)
	}
	got = without(b.Step(0, &Local{ID: 1, Result: result(true)}))
	if d := cmp.Diff([]Action{&Tell{ID: 1, Up: true}}, got); d != "" {
		t.Error(d)
	}
}

// With a quorum and K results available, a check is never reported down without a verdict in the
// log. The tallies always match a recount from scratch.

func TestInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := New("lb1")
		k := uint8(rapid.IntRange(0, 3).Draw(t, "k"))
		sharded := rapid.Bool().Draw(t, "sharded")
		var configs []Check
		for n := range 6 {
			configs = append(configs, Check{ID: ID(n), K: k, Sharded: sharded, Service: int32(n / 4), Real: int32(n / 2)})
		}
		b.Configure(0, configs)
		log, out := []ID{}, upByCheck{}
		now := Instant(0)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			now += Instant(rapid.IntRange(0, 200).Draw(t, "ms")) * Instant(time.Millisecond)
			ev := drawEvent(t, b, &log)
			_, p := apply(out, b.Step(now, ev))
			if p != nil {
				if rapid.Bool().Draw(t, "accepted") {
					log = p.Down
					apply(out, b.Step(now, &Verdicts{Down: log}))
				}
				apply(out, b.Step(now, &Proposed{OK: rapid.Bool().Draw(t, "ok")}))
			}
			checkTallies(t, b)
			for id, up := range out {
				c := &b.checks[b.index[id]]
				fresh, downs := b.poll(b.index[id])
				isAgreed := c.shared() && b.quorum && fresh >= c.need() && c.why != LastServer
				if isAgreed && up != (downs < c.need() && !b.down[id]) {
					t.Fatalf("check %d is reported up: %v, with %d failures; down in the log: %v", id, up, downs, b.down[id])
				}
			}
		}
	})
}

func drawEvent(t *rapid.T, b *Board, log *[]ID) Event {
	res := func() Result {
		r := Result{Ran: rapid.Bool().Draw(t, "ran")}
		r.Up = r.Ran && rapid.Bool().Draw(t, "up")
		return r
	}
	switch rapid.IntRange(0, 4).Draw(t, "event") {
	case 0, 1:
		return &Local{ID: ID(rapid.IntRange(0, 6).Draw(t, "id")), Result: res()}
	case 2:
		results := map[ID]Result{}
		for n := range 6 {
			if rapid.Bool().Draw(t, "known") {
				results[ID(n)] = res()
			}
		}
		said := seen(b, rapid.SampledFrom([]string{"lb2", "lb3", "lb4"}).Draw(t, "node"), results)
		if len(said) > 0 {
			return rapid.SampledFrom(said).Draw(t, "bucket")
		}
		return &Tick{}
	case 3:
		alive := rapid.SliceOfDistinct(rapid.SampledFrom([]string{"lb2", "lb3", "lb4"}), rapid.ID[string]).Draw(t, "alive")
		return &Members{Alive: alive, Quorum: rapid.Bool().Draw(t, "quorum"), Leader: rapid.Bool().Draw(t, "leader")}
	}
	*log = rapid.SliceOfDistinct(rapid.Custom(func(t *rapid.T) ID { return ID(rapid.IntRange(0, 6).Draw(t, "down")) }), rapid.ID[ID]).Draw(t, "log")
	return &Verdicts{Down: *log}
}

func checkTallies(t *rapid.T, b *Board) {
	reals, services := make([]tally, len(b.real)), make([]tally, len(b.service))
	of := map[int32]int32{}
	differing, outvoted := 0, 0
	for n := range b.checks {
		c := &b.checks[n]
		of[c.Real] = c.Service
		if !c.wanted.Up {
			reals[c.Real].wanted++
		}
		if !c.ownOrUp().Up {
			reals[c.Real].own++
		}
		if isDown, ok := b.verdict(int32(n)); ok && isDown != b.down[c.ID] && b.proposes(int32(n)) {
			differing++
		}
		if c.outvoted {
			outvoted++
		}
	}
	for real, service := range of {
		if reals[real].wanted == 0 {
			services[service].wanted++
		}
		if reals[real].own == 0 {
			services[service].own++
		}
	}
	opts := cmp.AllowUnexported(tally{})
	if d := cmp.Diff(reals, b.real, opts); d != "" {
		t.Fatalf("real servers: %s", d)
	}
	if d := cmp.Diff(services, b.service, opts); d != "" {
		t.Fatalf("services: %s", d)
	}
	if differing != len(b.differing) || outvoted != b.outvoted {
		t.Fatalf("%d differ and %d are outvoted, not %d and %d", differing, outvoted, len(b.differing), b.outvoted)
	}
}
