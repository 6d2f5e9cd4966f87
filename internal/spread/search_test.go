package spread

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

const (
	tick         = 100 * time.Millisecond
	testFailover = time.Second
	testDelay    = 6 * time.Second
	detection    = 3 * time.Second // until gossip gives up on a silent node
)

// world runs planners over a model of VRRP, with late gossip and lost calls.
type world struct {
	rnd     *rand.Rand
	now     time.Duration
	nodes   []*testNode
	units   []string
	holder  map[string]*testNode
	due     map[string]time.Duration // when a vacant or outranked unit is taken
	pending []func()                 // calls and replies in flight
	loss    int                      // percentage of lost calls and replies
	manual  bool
	moves   []string // units, each time that one gets a new holder
	planned int      // granted requests
}

type testNode struct {
	name        string
	addr        netip.Addr
	weight      int
	up, resting bool            // resting: in maintenance
	penalty     map[string]int  // by unit
	faulty      map[string]bool // by unit
	levels      map[string]Level
	planner     *Planner
	gossip      map[string]rumour
	last        View
	dirty       bool
}

type rumour struct {
	Node
	at, next time.Duration
}

func newWorld(seed uint64, nodes, units int) *world {
	w := &world{rnd: rand.New(rand.NewPCG(seed, 1)), holder: map[string]*testNode{}, due: map[string]time.Duration{}}
	for n := range units {
		w.units = append(w.units, fmt.Sprintf("u%d-%d", seed, n))
	}
	for range nodes {
		w.add()
	}
	return w
}

func (w *world) add() *testNode {
	id := len(w.nodes) + 1
	n := &testNode{name: fmt.Sprint("lb", id), addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(id)}), weight: 1, penalty: map[string]int{}, faulty: map[string]bool{}}
	n.boot()
	w.nodes = append(w.nodes, n)
	return n
}

func (n *testNode) boot() {
	n.up, n.levels = true, map[string]Level{}
	n.restartControl()
}

func (n *testNode) restartControl() {
	n.planner, n.gossip, n.dirty = &Planner{}, map[string]rumour{}, true
}

func (n *testNode) priority(unit string) int {
	switch {
	case !n.up || n.faulty[unit]:
		return 0
	case n.resting:
		return 1
	}
	return max(int(n.levels[unit]), int(HashedPriority(n.name, unit))) - n.penalty[unit]
}

func (w *world) state(n *testNode) Node {
	out := Node{Name: n.name, Weight: n.weight}
	for _, name := range w.units {
		h := w.holder[name]
		u := Unit{
			Name: name, Pool: "p", Holds: h == n, Standby: h != n && !n.faulty[name], Overridden: n.resting, Penalty: n.penalty[name], Source: n.addr,
			Delay: testDelay, Manual: w.manual, Failover: testFailover,
		}
		if u.Decision, _ = n.planner.Decision(name); h != nil && h != n {
			u.Master = h.addr
		}
		u.Level = n.levels[name]
		out.Add(u)
	}
	return out
}

func (w *world) elect(unit string, except *testNode) {
	var best *testNode
	for _, n := range w.nodes {
		if n != except && n.priority(unit) > 0 && (best == nil || n.priority(unit) >= best.priority(unit)) {
			best = n
		}
	}
	delete(w.due, unit)
	if w.holder[unit] = best; best != nil {
		w.moves = append(w.moves, unit)
	}
}

func (w *world) vrrp() {
	for _, unit := range w.units {
		h := w.holder[unit]
		if h != nil && h.priority(unit) == 0 {
			h, w.holder[unit] = nil, nil
		}
		switch at, running := w.due[unit]; {
		case h != nil && !slices.ContainsFunc(w.nodes, func(n *testNode) bool { return n.priority(unit) > h.priority(unit) }):
			delete(w.due, unit)
		case !running:
			w.due[unit] = w.now + testFailover/2 + time.Duration(w.rnd.Int64N(int64(testFailover/2)))
		case at <= w.now:
			w.elect(unit, nil)
		}
	}
}

// step calls Step only when the daemon would: for a new view, or at the deadline.
func (w *world) step(n *testNode) {
	v := View{Self: w.state(n)}
	for _, o := range w.nodes {
		if r, ok := n.gossip[o.name]; ok && w.now-r.at < detection {
			v.Others = append(v.Others, r.Node)
		}
	}
	same := func(a, b Node) bool { return a.Name == b.Name && a.Weight == b.Weight && maps.Equal(a.Units, b.Units) }
	if at := n.planner.Deadline(); !n.dirty && same(v.Self, n.last.Self) && slices.EqualFunc(v.Others, n.last.Others, same) && (at == 0 || at > w.now) {
		return
	}
	n.last, n.dirty = v, false
	request, _ := n.planner.Step(w.now, v)
	for _, unit := range w.units {
		d, _ := n.planner.Decision(unit)
		n.levels[unit] = d.Level
	}
	if request != nil {
		planner := n.planner
		w.pending = append(w.pending, func() {
			outcome := w.serve(request)
			w.pending = append(w.pending, func() { planner.Replied(w.now, outcome); n.dirty = true })
		})
	}
}

func (w *world) serve(r *Request) Outcome {
	giver := w.nodes[slices.IndexFunc(w.nodes, func(n *testNode) bool { return n.name == r.From })]
	if !giver.up || w.rnd.IntN(100) < w.loss {
		return Failed
	}
	w.step(giver)
	outcome := Refused
	if giver.planner.Grant(w.now, r) == nil {
		w.elect(r.Unit, giver)
		w.planned++
		w.step(giver)
		giver.planner.Given()
		outcome, giver.dirty = Granted, true
	}
	if w.rnd.IntN(100) < w.loss {
		return Failed
	}
	return outcome
}

func (w *world) run(d time.Duration) {
	for end := w.now + d; w.now < end; w.now += tick {
		w.vrrp()
		calls := w.pending
		w.pending = nil
		for _, call := range calls {
			call()
		}
		for _, n := range w.nodes {
			if !n.up {
				continue
			}
			w.step(n)
			state := w.state(n)
			for _, o := range w.nodes {
				if o != n && o.gossip[n.name].next <= w.now {
					o.gossip[n.name] = rumour{state, w.now, w.now + time.Duration(w.rnd.Int64N(int64(gossipTime*8/10)))}
				}
			}
		}
	}
}

// rest runs until nothing has moved for longer than a node waits, and reports whether that happened.
func (w *world) rest(quiet time.Duration) bool {
	for range 30 {
		before := len(w.moves)
		if w.run(quiet); len(w.moves) == before {
			return true
		}
	}
	return false
}

const quiet = testDelay + 2*detection

func (w *world) load(n *testNode) (load int) {
	for _, h := range w.holder {
		if h == n {
			load++
		}
	}
	return load
}

// uneven describes a unit that is in the wrong place. It judges by the sum of load²/weight, and
// shares no code with the Planner.
func (w *world) uneven() string {
	cost := func(n *testNode, more int) float64 {
		load := float64(w.load(n) + more)
		return load * load / max(float64(n.weight), 1e-6)
	}
	for _, unit := range w.units {
		h := w.holder[unit]
		for _, n := range w.nodes {
			switch {
			case n == h || n.priority(unit) <= 1:
			case h == nil || h.resting || n.penalty[unit] < h.penalty[unit]:
				return fmt.Sprintf("%s should be on the healthier %s", unit, n.name)
			case n.penalty[unit] == h.penalty[unit] && cost(h, -1)+cost(n, 1) < cost(h, 0)+cost(n, 0)-1e-3:
				return fmt.Sprintf("%s has %d units and %s has %d, but %s stays", h.name, w.load(h), n.name, w.load(n), unit)
			}
		}
	}
	return ""
}

// seeds runs a search: a fixed sample, or new seeds for a minute if KEEPMESH_SOAK is set. The first
// tier uses a quarter of the sample.
func seeds(t *testing.T, count uint64, run func(seed uint64) string) {
	t.Parallel()
	if !slow.Requested() {
		count /= 4
	}
	first, until := uint64(1), time.Time{}
	if os.Getenv("KEEPMESH_SOAK") != "" {
		first, until = rand.Uint64N(1e9), time.Now().Add(time.Minute)
	}
	for seed := first; seed < first+count || time.Now().Before(until); seed++ {
		if found := run(seed); found != "" {
			t.Fatalf("seed %d: %s", seed, found)
		}
	}
}

func randomWorld(seed uint64) *world {
	rnd := rand.New(rand.NewPCG(seed, 2))
	return newWorld(seed, 2+rnd.IntN(4), 1+rnd.IntN(14))
}

// A pool is even at rest and right after one node leaves, and only that node's units move. When it
// returns with another new node, both get their share after the delay, by the fewest moves.
func TestSearchLeaveAndReturn(t *testing.T) {
	seeds(t, 40, func(seed uint64) string {
		w := randomWorld(seed)
		if !w.rest(quiet) || w.uneven() != "" {
			return "at rest: " + w.uneven()
		}
		gone := w.nodes[w.rnd.IntN(len(w.nodes))]
		had, planned := w.load(gone), w.planned
		w.moves = nil
		if gone.resting = w.rnd.IntN(2) == 0; !gone.resting {
			gone.up = false
		}
		if w.run(testFailover + 2*tick); w.uneven() != "" {
			return "right after the failover: " + w.uneven()
		}
		if w.rest(quiet); len(w.moves) != had || w.planned != planned {
			return fmt.Sprintf("%s had %d units, but %v moved", gone.name, had, w.moves)
		}
		newcomers := []*testNode{gone}
		if gone.resting = false; !gone.up {
			gone.boot()
		}
		if w.rnd.IntN(2) == 0 {
			newcomers = append(newcomers, w.add())
		}
		w.moves = nil
		if w.run(testDelay); len(w.moves) > 0 {
			return fmt.Sprintf("%v moved before preempt_delay had passed", w.moves)
		}
		if !w.rest(quiet) || w.uneven() != "" {
			return "after the return: " + w.uneven()
		}
		// The old nodes keep the remainder of the division, as far as they can.
		each, spare := len(w.units)/len(w.nodes), len(w.units)%len(w.nodes)
		fewest := each*len(newcomers) + max(spare-(len(w.nodes)-len(newcomers)), 0)
		if len(w.moves) != fewest || w.planned-planned != fewest {
			return fmt.Sprintf("%d moves, %d of them planned, where %d are enough", len(w.moves), w.planned-planned, fewest)
		}
		return ""
	})
}

// After any faults, with weights and unequal fitness, moves end and no move could improve the pool.
func TestSearchFaults(t *testing.T) {
	seeds(t, 40, func(seed uint64) string {
		w := randomWorld(seed)
		w.loss = 20
		for range 25 {
			n, unit := w.nodes[w.rnd.IntN(len(w.nodes))], w.units[w.rnd.IntN(len(w.units))]
			switch w.rnd.IntN(7) {
			case 0:
				n.up = false
			case 1:
				if !n.up {
					n.boot()
				}
			case 2:
				n.weight = w.rnd.IntN(4)
			case 3:
				n.penalty[unit] = []int{0, 1, 2, 20}[w.rnd.IntN(4)]
			case 4:
				n.faulty[unit] = !n.faulty[unit]
			case 5:
				n.resting = w.rnd.IntN(3) == 0
			case 6:
				n.restartControl()
			}
			w.run(time.Duration(w.rnd.Int64N(int64(4 * time.Second))))
		}
		w.loss = 0
		for range 20 { // a backoff may still run
			if !w.rest(quiet) {
				return "the moves do not end"
			}
			if w.uneven() == "" {
				return ""
			}
		}
		return w.uneven()
	})
}

func TestFlappingNodeGetsNothingBack(t *testing.T) {
	w := newWorld(1, 3, 9)
	w.rest(quiet)
	n := w.nodes[0]
	for round := range 12 {
		for _, unit := range w.units {
			n.penalty[unit] = 20 * (1 - round%2)
		}
		if w.run(testDelay - time.Second); w.load(n) > 0 {
			t.Fatalf("the node holds %d units in round %d", w.load(n), round)
		}
	}
	if w.rest(quiet); w.load(n) != 3 {
		t.Errorf("the node holds %d units after it has stopped flapping, want 3", w.load(n))
	}
}

func TestManualPoolWaitsForRebalance(t *testing.T) {
	w := newWorld(1, 1, 12)
	w.manual = true
	w.rest(quiet)
	for round := 1; round <= 2; round++ { // the first rebalance must not cover the second node
		n := w.add()
		if w.rest(quiet); w.load(n) != 0 {
			t.Fatalf("the new node has taken %d units by itself", w.load(n))
		}
		var nodes []Node
		for _, n := range w.nodes {
			nodes = append(nodes, w.state(n))
			n.planner.Rebalance()
			n.dirty = true
		}
		loads, moves := Preview(nodes, "p")
		w.moves = nil
		if w.rest(quiet); w.uneven() != "" || len(w.moves) != moves || w.load(n) != loads[round] {
			t.Fatalf("%d moves, but the preview has %d and the loads %v; %s", len(w.moves), moves, loads, w.uneven())
		}
		for _, n := range w.nodes {
			if d, _ := n.planner.Decision(w.units[0]); d.Ready {
				t.Errorf("%s is still rebalancing", n.name)
			}
		}
	}
}

func TestNewPlannerKeepsAllLevels(t *testing.T) {
	w := newWorld(1, 4, 13)
	w.rest(quiet)
	for _, restarted := range w.nodes {
		var before []map[string]Level
		for _, n := range w.nodes {
			before = append(before, maps.Clone(n.levels))
		}
		restarted.restartControl()
		for range quiet / tick {
			w.run(tick)
			for k, n := range w.nodes {
				if !maps.Equal(n.levels, before[k]) {
					t.Fatalf("the restart of %s has changed the levels of %s from %v to %v", restarted.name, n.name, before[k], n.levels)
				}
			}
		}
	}
}

// Releases must agree on the hash, or nodes without a mesh would move addresses at an upgrade.
func TestHashedPriorityIsFixed(t *testing.T) {
	if got := HashedPriority("lb1", "web_101"); got != 198 {
		t.Errorf("got %d", got)
	}
}

func BenchmarkStepAtRest(b *testing.B) {
	const nodes, units = 10, 250
	w := newWorld(1, nodes, units)
	for k, unit := range w.units {
		w.holder[unit] = w.nodes[k%nodes]
	}
	w.run(warmUp + time.Second)
	for n := w.nodes[0]; b.Loop(); {
		n.planner.Step(w.now, n.last)
	}
}

func TestPoolIsEvenedWithItsNewUnits(t *testing.T) {
	seeds(t, 30, func(seed uint64) string {
		w := newWorld(seed, 3, 6)
		if !w.rest(3 * testDelay) {
			return "the pool does not come to rest"
		}
		old := slices.Clone(w.units)
		w.moves = nil
		for n := range 4 { // the canary of a push takes them all
			unit := fmt.Sprint("new", n)
			w.units, w.holder[unit] = append(w.units, unit), w.nodes[0]
			w.nodes[0].levels[unit] = Heir
		}
		w.rest(3 * testDelay)
		if slices.ContainsFunc(w.moves, func(unit string) bool { return slices.Contains(old, unit) }) {
			return fmt.Sprint("old units moved: ", w.moves)
		}
		return w.uneven()
	})
}
