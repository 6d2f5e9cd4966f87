package share

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks"
)

// cluster simulates several nodes, each with a Board and a checks.Machine, in logical time.
// Messages between them are delayed, and every probe is recorded.
type cluster struct {
	t        *testing.T
	now      Instant
	nodes    []*simulated
	mail     []message // not in order
	probes   []probed
	log      []ID
	isolated *simulated                            // cut off from the others
	forms    Instant                               // the earliest time at which there can be a quorum
	reaches  func(node *simulated, check int) bool // nil: everybody reaches everything
	hears    func(to, from *simulated) bool        // heartbeats; nil: every node hears every other
	able     func(node *simulated, check int) bool // whether a node can run a check; nil: all can
	local    bool                                  // every node runs every check
}

type simulated struct {
	name     string
	board    *Board
	machine  *checks.Machine
	numbers  []checks.Number
	index    map[ID]int
	dead     bool
	reported upByCheck
	said     map[uint8][]byte
	alone    int // the number of checks that only this node finds down
}

type message struct {
	at  Instant
	run func()
}

type probed struct {
	at    Instant
	check int
	by    *simulated
}

// Simulated delays: of a datagram, of gossip, of the log, and the time that gossip takes to declare
// one of three nodes dead.
const (
	datagram  = time.Millisecond
	gossip    = 200 * time.Millisecond
	logged    = 10 * time.Millisecond
	deadAfter = 5 * time.Second
)

// newCluster starts nodes that share checks with that delay_loop. The first one
// is the leader.
func newCluster(t *testing.T, nodes, count int, loop time.Duration, k uint8) *cluster {
	c := &cluster{t: t, now: 1}
	for range nodes {
		c.join(count, loop, k)
	}
	return c
}

func (c *cluster) join(count int, loop time.Duration, k uint8) *simulated {
	n := &simulated{
		name: fmt.Sprintf("lb%d", len(c.nodes)+1), index: map[ID]int{}, reported: upByCheck{}, said: map[uint8][]byte{},
		machine: checks.New(rand.New(rand.NewPCG(1, uint64(len(c.nodes))))),
	}
	n.board = New(n.name)
	configs, list := make([]checks.Config, count), make([]Check, count)
	for i := range count {
		id := fmt.Sprint("check", i)
		// Two servers a service, so that none is the last.
		list[i] = Check{ID: IDOf(id), K: k, Sharded: !c.local, Every: loop, Confirm: 2 * loop, Service: int32(i / 2), Real: int32(i)}
		configs[i] = checks.Config{ID: id, DelayLoop: loop, DelayBeforeRetry: loop, Warmup: loop}
		n.index[list[i].ID] = i
	}
	plan, err := n.machine.Prepare(configs)
	if err != nil {
		c.t.Fatal(err)
	}
	n.machine.Commit(checks.Instant(c.now), plan)
	n.numbers = plan.Numbers
	c.nodes = append(c.nodes, n)
	c.do(n, n.board.Configure(c.now, list))
	c.membership(gossip)
	return n
}

// membership notifies every node of the live members after a delay. The first node of a majority is
// the leader.
func (c *cluster) membership(after time.Duration) {
	c.later(after, func() {
		for _, n := range c.living() {
			near := c.near(n)
			m := &Members{Quorum: c.majority(n), Leader: c.majority(n) && n == near[0]}
			for _, o := range near {
				if o != n {
					m.Alive = append(m.Alive, o.name)
					for _, at := range sorted(o.said) {
						c.do(n, n.board.Step(c.now, &Seen{Node: o.name, Bucket: at, Data: o.said[at]}))
					}
				}
			}
			c.do(n, n.board.Step(c.now, m))
		}
	})
}

func sorted(said map[uint8][]byte) []uint8 {
	var out []uint8
	for at := range said {
		out = append(out, at)
	}
	slices.Sort(out)
	return out
}

// near returns the nodes that n reaches, including n.
func (c *cluster) near(n *simulated) []*simulated {
	return slices.DeleteFunc(c.living(), func(o *simulated) bool { return o != n && (o == c.isolated || n == c.isolated) })
}

func (c *cluster) majority(n *simulated) bool {
	return 2*len(c.near(n)) > len(c.nodes) && c.now >= c.forms
}

func (c *cluster) living() []*simulated {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *simulated) bool { return n.dead })
}

// kill powers a node off. Gossip notices after its usual delay.
func (c *cluster) kill(n *simulated) {
	n.dead = true
	c.membership(deadAfter)
}

func (c *cluster) later(after time.Duration, run func()) {
	c.mail = append(c.mail, message{c.now + Instant(after), run})
}

// others sends an event to every other node.
func (c *cluster) others(from *simulated, after time.Duration, ev Event) {
	c.later(after, func() {
		for _, n := range c.near(from) {
			if _, sign := ev.(*Heard); n != from && !(sign && c.hears != nil && !c.hears(n, from)) {
				c.do(n, n.board.Step(c.now, ev))
			}
		}
	})
}

// do handles the board's actions as package internal/director/balance does.
func (c *cluster) do(n *simulated, actions []Action) {
	for _, a := range actions {
		switch a := a.(type) {
		case *Assign:
			n.machine.Step(checks.Instant(c.now), &checks.Suspend{Checker: n.numbers[n.index[a.ID]], On: !a.On})
		case *Tell:
			n.reported[a.ID] = a.Up
		case *Publish:
			n.said[a.Bucket] = a.Data
			c.others(n, gossip, &Seen{Node: n.name, Bucket: a.Bucket, Data: a.Data})
		case *Beat:
			c.others(n, datagram, &Heard{Node: n.name, Data: a.Data})
		case *Propose:
			c.later(logged, func() {
				ok := c.majority(n)
				if ok {
					c.log = a.Down
					for _, o := range c.near(n) {
						c.do(o, o.board.Step(c.now, &Verdicts{Down: a.Down}))
					}
				}
				c.do(n, n.board.Step(c.now, &Proposed{OK: ok}))
			})
		case *Outvoted:
			n.alone = a.Checks
		}
	}
}

// run lets time pass.
func (c *cluster) run(d time.Duration) {
	for end := c.now + Instant(d); ; {
		next := end
		for _, l := range c.mail {
			next = min(next, l.at)
		}
		for _, n := range c.living() {
			if at, ok := n.board.Deadline(); ok {
				next = min(next, at)
			}
			if at, ok := n.machine.Deadline(); ok {
				next = min(next, Instant(at))
			}
		}
		c.now = max(c.now, next)
		if next >= end {
			return
		}
		due := c.mail
		c.mail = nil
		for _, l := range due {
			if l.at <= c.now {
				l.run()
			} else {
				c.mail = append(c.mail, l)
			}
		}
		for _, n := range c.living() {
			c.probe(n)
			if at, ok := n.board.Deadline(); ok && at <= c.now {
				c.do(n, n.board.Step(c.now, &Tick{}))
			}
		}
	}
}

func (c *cluster) probe(n *simulated) {
	for _, a := range slices.Clone(n.machine.Step(checks.Instant(c.now), &checks.Tick{})) {
		s, ok := a.(*checks.Start)
		if !ok {
			continue
		}
		check := slices.Index(n.numbers, s.Checker)
		if c.able != nil && !c.able(n, check) {
			n.machine.Step(checks.Instant(c.now), &checks.Skipped{Checker: s.Checker, Run: s.Run, Reason: "no such address"})
			c.do(n, n.board.Step(c.now, &Local{ID: n.board.checks[check].ID, Result: Result{Unable: true}}))
			continue
		}
		c.probes = append(c.probes, probed{c.now, check, n})
		r := checks.Result{OK: c.reaches == nil || c.reaches(n, check)}
		n.machine.Step(checks.Instant(c.now), &checks.Finished{Checker: s.Checker, Run: s.Run, Result: r})
		st, _ := n.machine.State(s.Checker)
		c.do(n, n.board.Step(c.now, &Local{ID: IDOf(st.ID), Result: Result{Ran: st.HasRun, Up: st.Up}}))
	}
}

// Other nodes run the checks of a dead node within two rounds, however short the rounds are,
// although gossip takes five seconds to declare the node dead.
func TestTheChecksOfADeadNodeAreRunWithinTwoRounds(t *testing.T) {
	const count = 60
	for _, loop := range []time.Duration{250 * time.Millisecond, time.Second, 3 * time.Second, 8 * time.Second, time.Minute} {
		for _, k := range []uint8{0, 2} {
			t.Run(fmt.Sprintf("%v, K %d", loop, k), func(t *testing.T) {
				c := newCluster(t, 3, count, loop, k)
				c.run(10*loop + 2*time.Second)
				victim := c.nodes[2]
				var orphans []int
				for n := range victim.board.checks {
					if victim.board.checks[n].assigned {
						orphans = append(orphans, n)
					}
				}
				died := c.now
				c.kill(victim)
				c.run(2 * loop)
				by := map[int]map[*simulated]bool{}
				for _, p := range c.probes {
					if by[p.check] == nil {
						by[p.check] = map[*simulated]bool{}
					}
					if p.at > died {
						by[p.check][p.by] = true
					}
				}
				for _, n := range orphans {
					if len(by[n]) < max(int(k), 1) {
						t.Errorf("check %d was run by %d nodes in two rounds", n, len(by[n]))
					}
				}
				if len(orphans) < count/6 {
					t.Errorf("%d of %d checks were the dead node's", len(orphans), count)
				}
			})
		}
	}
}

// Five nodes send about as many probes as one, even while a node joins, leaves or dies: at most 1.2
// times as many in any two rounds.
func TestFiveNodesProbeHardlyMoreThanOne(t *testing.T) {
	const (
		count = 200
		loop  = time.Second
	)
	c := newCluster(t, 4, count, loop, 1)
	c.run(10 * time.Second)
	watch := func(what string, d time.Duration) {
		t.Helper()
		for end := c.now + Instant(d); c.now < end; {
			before := len(c.probes)
			c.run(2 * loop)
			if ratio := float64(len(c.probes)-before) / (2 * count); ratio > 1.2 || ratio < 0.6 {
				t.Errorf("%s: %.2f times the probes of one node", what, ratio)
			}
		}
	}
	watch("four nodes", 10*time.Second)
	c.join(count, loop, 1)
	watch("one joins", 10*time.Second)
	c.nodes[1].dead = true
	c.membership(gossip) // a graceful leave is announced
	watch("one has left", 10*time.Second)
	c.kill(c.nodes[2])
	watch("one has died", 10*time.Second)
}

// Nodes that start together share the checks even before they have a quorum, and still detect a
// dead server. If no quorum forms, each node runs all checks itself.
func TestNodesThatStartTogetherShareBeforeThereIsAQuorum(t *testing.T) {
	const (
		count = 200
		loop  = time.Second
	)
	c := &cluster{t: t, now: 1, forms: Instant(time.Hour), reaches: func(_ *simulated, check int) bool { return check != 7 }}
	for range 5 {
		c.join(count, loop, 1)
	}
	c.run(2 * gossip)
	before := len(c.probes)
	c.run(2 * loop)
	if ratio := float64(len(c.probes)-before) / (2 * count); ratio > 1.2 {
		t.Errorf("%.2f times the probes of one node", ratio)
	}
	c.run(loop)
	for _, n := range c.nodes {
		if up, known := n.reported[IDOf("check7")]; up || !known {
			t.Errorf("%s: the dead server is up %t, known %t", n.name, up, known)
		}
	}
	c.run(formTime)
	before = len(c.probes)
	c.run(2 * loop)
	if ratio := float64(len(c.probes)-before) / (2 * count); ratio < 4 {
		t.Errorf("without a quorum five nodes send %.2f times the probes of one", ratio)
	}
}

// Briefly missing a node's heartbeats costs a few probes but never causes a verdict, even if the
// node that stands in for it reaches no server.
func TestFalseSuspicionCostsAFewProbesAndNoVerdict(t *testing.T) {
	const (
		count = 120
		loop  = time.Second
	)
	for _, k := range []uint8{1, 2} {
		c := newCluster(t, 4, count, loop, k)
		busy, blind := c.nodes[1], c.nodes[2]
		c.run(10 * time.Second)
		before := len(c.probes)
		c.run(4 * time.Second)
		usual := len(c.probes) - before

		before = len(c.probes)
		c.hears = func(_, from *simulated) bool { return from != busy }
		stoodIn := false
		c.reaches = func(n *simulated, check int) bool {
			instead := n == blind && !n.board.checks[check].chosen
			stoodIn = stoodIn || instead
			return !instead
		}
		c.run(2 * time.Second)
		c.hears = nil
		c.run(2 * time.Second)
		if !stoodIn {
			t.Fatalf("K %d: nobody stood in for the node that was not heard", k)
		}
		if extra := len(c.probes) - before - usual; extra > usual/4 {
			t.Errorf("K %d: %d probes more than %d", k, extra, usual)
		}
		if len(c.log) > 0 {
			t.Errorf("K %d: a false suspicion took %d servers down", k, len(c.log))
		}
	}
}

// A node that reaches no server does not take any server down for the other nodes. That holds while
// it is connected, if two nodes must agree, and when it is cut off, even as the leader. A node that
// is cut off uses its own results, and the others carry on.
func TestPartitionedObserverTakesNoServerDown(t *testing.T) {
	const count = 40
	for _, c := range []struct {
		name   string
		alone  int
		cut, k int
	}{{"heard", 3, 0, 2}, {"cut off", 3, 1, 1}, {"a leader that is cut off", 0, 1, 1}, {"cut off, two agree", 3, 1, 2}} {
		t.Run(c.name, func(t *testing.T) {
			s := newCluster(t, 5, count, time.Second, uint8(c.k))
			alone := s.nodes[c.alone]
			s.run(10 * time.Second)
			s.reaches = func(n *simulated, _ int) bool { return n != alone }
			if c.cut > 0 {
				s.isolated = alone
				s.membership(deadAfter)
			}
			s.run(20 * time.Second)
			for _, n := range s.nodes {
				downs := 0
				for _, up := range n.reported {
					if !up {
						downs++
					}
				}
				want := 0
				if n == alone && c.cut > 0 {
					want = count
				}
				if len(n.reported) != count || downs != want {
					t.Errorf("%s reported %d checks, %d of them down; want %d and %d", n.name, len(n.reported), downs, count, want)
				}
			}
		})
	}
}

// Checks that only the holder of an address can run are run by the current holder.
func TestNodeThatCannotRunACheckLeavesItToOthers(t *testing.T) {
	const count = 40
	dead := -1
	c := newCluster(t, 3, count, time.Second, 1)
	c.reaches = func(_ *simulated, check int) bool { return check != dead }
	for turn, holder := range []*simulated{c.nodes[1], c.nodes[0], c.nodes[2]} {
		c.able = func(n *simulated, _ int) bool { return n == holder }
		c.run(5 * time.Second)
		dead = turn
		before := len(c.probes)
		c.run(4 * time.Second)
		if got := len(c.probes) - before; got < 4*count*3/4 || got > 4*count*5/4 {
			t.Errorf("%s holds: %d probes in four rounds of %d checks", holder.name, got, count)
		}
		for _, n := range c.nodes {
			for id, i := range n.index {
				if n.reported[id] != (i != dead) {
					t.Errorf("holder %s: %s reports check %d as up: %t", holder.name, n.name, i, n.reported[id])
				}
			}
		}
	}
}

// Nodes notice a server's failure or recovery one after another. That does not count as being
// outvoted. A node that reaches no server is outvoted.
func TestOrdinaryServerFailureOutvotesNoNode(t *testing.T) {
	const (
		count = 20
		loop  = 10 * time.Second
	)
	c := &cluster{t: t, now: 1, local: true}
	for range 3 {
		c.join(count, loop, 0)
	}
	var blind *simulated
	dead := false
	c.reaches = func(n *simulated, check int) bool { return n != blind && !(dead && check == 3) }
	c.run(3 * loop)
	watch := func(what string) {
		t.Helper()
		noticed := map[int]bool{}
		for end := c.now + Instant(3*loop); c.now < end; c.run(loop / 20) {
			downs := 0
			for _, n := range c.nodes {
				if n.alone > 0 {
					t.Fatalf("%s: %s is outvoted on %d checks", what, n.name, n.alone)
				}
				if up := n.reported[IDOf("check3")]; !up {
					downs++
				}
			}
			noticed[downs] = true
		}
		if len(noticed) < 4 {
			t.Fatalf("%s: the nodes noticed together, which tests nothing: %v", what, noticed)
		}
	}
	dead = true
	watch("death")
	dead = false
	watch("recovery")
	blind = c.nodes[1]
	c.run(4 * loop)
	for _, n := range c.nodes {
		if want := map[bool]int{true: count}[n == blind]; n.alone != want {
			t.Errorf("%s is outvoted on %d checks, want %d", n.name, n.alone, want)
		}
	}
}
