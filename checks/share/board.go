package share

import (
	"bytes"
	"slices"
	"strings"
	"time"
)

// Board holds the check results of all nodes, and decides which result applies on this node and
// which checks it runs.
type Board struct {
	self    string
	checks  []check
	index   map[ID]int32
	real    []tally // of checks that are down, per real server
	service []tally // of real servers that are up, per service
	members [][]int32
	buckets [Buckets]bucket
	print   uint64 // of all checks

	nodes          []node // sorted by name, without this one
	quorum, leader bool
	leaderName     string
	forming        bool    // no quorum yet, and it is early
	formBy         Instant // end of that; 0: not begun
	ranks          []rank  // of one check, while it is being decided who runs it
	pulse          pulse

	down      map[ID]bool        // the log's
	differing map[int32]struct{} // checks whose verdict is not the log's, and for this node to propose
	underWay  bool
	next      Instant // no proposal before
	outvoted  int     // checks that count as such
	saidOut   int     // as told
	nextAlone Instant // when another one may count; 0: none is waiting
}

// check is one check; zero values are those of a check that nothing is known of.
type check struct {
	Check
	own      Result
	assigned bool
	chosen   bool // this node's word counts
	told     bool // whether Tell was ever given
	up       bool // told last
	why      Why
	wanted   Result // by the rules, before the last server is protected
	// until when the others may still confirm a failure; 0 if this node is not alone with one
	alone    Instant
	outvoted bool
}

// tally counts twice: by the rules and by this node's own results.
type tally struct{ wanted, own int32 }

type node struct {
	name  string
	alive bool
	signs heartbeats
	said  [Buckets][]byte // as it came, also where it is not understood yet
	views []view          // by number of the check
}

// view packs a Result into a byte. The bit known means that the node has the check, and chosen that
// its result counts.
type view uint8

const (
	known view = 1 << iota
	ran
	up
	unable
	chosen
)

func (v view) result() Result { return Result{Ran: v&ran != 0, Up: v&up != 0} }

// New makes a board without checks for the node of that name, which must be the
// same on all nodes.
func New(self string) *Board {
	return &Board{self: self, index: map[ID]int32{}, down: map[ID]bool{}, differing: map[int32]struct{}{}}
}

// Configure replaces the checks. Those that stay keep their state. If two checks have the same ID,
// other nodes see only the first.
func (b *Board) Configure(now Instant, checks []Check) []Action {
	if b.formBy == 0 {
		b.formBy, b.forming = now+Instant(formTime), !b.quorum
	}
	old, was := b.checks, b.index
	b.checks, b.index = make([]check, len(checks)), make(map[ID]int32, len(checks))
	b.outvoted, b.nextAlone = 0, 0
	clear(b.differing)
	reals, services := int32(0), int32(0)
	for n := range checks {
		c := &b.checks[n]
		if o, ok := was[checks[n].ID]; ok {
			*c = old[o]
		} else {
			c.assigned = true
		}
		c.Check, c.outvoted = checks[n], false
		if _, twice := b.index[c.ID]; !twice {
			b.index[c.ID] = int32(n)
		}
		reals, services = max(reals, c.Real+1), max(services, c.Service+1)
	}
	b.real, b.service, b.members = make([]tally, reals), make([]tally, services), make([][]int32, services)
	seen := make([]bool, reals)
	for n := range b.checks {
		c := &b.checks[n]
		b.members[c.Service] = append(b.members[c.Service], int32(n))
		if !seen[c.Real] {
			seen[c.Real] = true
			b.service[c.Service].wanted++
			b.service[c.Service].own++
		}
		// A check without a result counts as up, as it does in the planner.
		c.wanted = Result{Ran: c.told, Up: c.up || !c.told} // what was told
		b.count(c, Result{Up: true}, c.wanted, func(t *tally) *int32 { return &t.wanted })
		b.count(c, Result{Up: true}, c.ownOrUp(), func(t *tally) *int32 { return &t.own })
	}
	b.fill()
	b.pulse.configure(checks)
	for n := range b.nodes {
		o := &b.nodes[n]
		o.views = make([]view, len(b.checks))
		for at := range b.buckets {
			b.buckets[at].read(o.said[at], o.views)
		}
	}
	return b.settle(now, nil)
}

// ownOrUp treats a check that has not run here as up, so that it removes no server.
func (c *check) ownOrUp() Result {
	if !c.own.Ran {
		return Result{Up: true}
	}
	return c.own
}

// Deadline is the instant at which the board next wants a Tick; false when
// there is none.
func (b *Board) Deadline() (Instant, bool) {
	at, ok := b.beatDue()
	want := func(when Instant) {
		if !ok || when < at {
			at, ok = when, true
		}
	}
	if b.forming {
		want(b.formBy)
	}
	if b.nextAlone != 0 {
		want(b.nextAlone)
	}
	if !b.underWay && b.quorum && len(b.differing) > 0 {
		want(b.next)
	}
	return at, ok
}

// State is a snapshot of one shared check, for status.
type State struct {
	Runs     bool // this node runs it
	Told, Up bool // whether there was a Tell, and the last one
	Why      Why  // whose word counts now
	Fresh    int  // nodes that have a result
	Downs    int  // those among them that found it down
	Need     int  // results needed for a verdict; 0 if this node's own applies
}

// State returns the state of a check, or false if it is not configured.
func (b *Board) State(id ID) (State, bool) {
	n, ok := b.index[id]
	if !ok {
		return State{}, false
	}
	c := &b.checks[n]
	s := State{Runs: c.assigned, Told: c.told, Up: c.up}
	_, s.Why = b.effective(n)
	s.Fresh, s.Downs = b.poll(n)
	if c.shared() {
		s.Need = c.need()
	}
	return s, true
}

// Step handles one event and returns the resulting actions, in order.
func (b *Board) Step(now Instant, ev Event) []Action {
	switch e := ev.(type) {
	case *Local:
		n, ok := b.index[e.ID]
		r := e.Result
		r.Up = r.Up && r.Ran
		if !ok || !b.checks[n].assigned || b.checks[n].own == r {
			return nil
		}
		b.local(n, r)
		return b.settle(now, []int32{n})
	case *Seen:
		return b.settle(now, b.seen(e))
	case *Heard:
		if changed := b.hear(now, e); !b.doubt(now) && !changed {
			return nil
		}
	case *Members:
		if changed := b.membership(e); !b.doubt(now) && !changed {
			return b.propose(now, nil)
		}
	case *Verdicts:
		return b.settle(now, b.verdicts(e.Down))
	case *Proposed:
		b.underWay = false
		if !e.OK {
			b.next = now + Instant(retryRefused)
		}
		return b.propose(now, nil)
	case *Tick:
		formed := b.forming && now >= b.formBy
		b.forming = b.forming && !formed
		if !b.doubt(now) && !formed {
			return b.propose(now, b.beat(now, b.outvote(now, nil)))
		}
	}
	return b.settle(now, nil)
}

// formTime is how long nodes that start together share their sharded checks before
// there is a quorum: else all of them would run all checks until it is found.
const formTime = 5 * time.Second

// retryRefused is the pause after a refused proposal: a new leader needs time.
const retryRefused = time.Second

func (b *Board) local(n int32, r Result) {
	c := &b.checks[n]
	before := c.ownOrUp()
	c.own = r
	b.buckets[bucketOf(c.ID)].dirty = true
	b.count(c, before, c.ownOrUp(), func(t *tally) *int32 { return &t.own })
}

// count moves the tallies of a check's real server and service from one state
// to another.
func (b *Board) count(c *check, from, to Result, which func(*tally) *int32) {
	if from.Up == to.Up {
		return
	}
	downs, ups := which(&b.real[c.Real]), which(&b.service[c.Service])
	if to.Up {
		*downs--
		if *downs == 0 {
			*ups++
		}
		return
	}
	if *downs == 0 {
		*ups--
	}
	*downs++
}

// seen stores another node's results and returns the checks that they change.
func (b *Board) seen(e *Seen) []int32 {
	n := b.node(e.Node)
	if bytes.Equal(n.said[e.Bucket], e.Data) {
		return []int32{}
	}
	n.said[e.Bucket] = e.Data
	u := &b.buckets[e.Bucket]
	old := make([]view, len(u.checks))
	for i, c := range u.checks {
		old[i] = n.views[c]
	}
	u.read(e.Data, n.views)
	changed := make([]int32, 0, 8)
	for i, c := range u.checks {
		if old[i] != n.views[c] {
			changed = append(changed, c)
		}
	}
	slices.Sort(changed)
	return changed
}

// node finds or makes the record of a node.
func (b *Board) node(name string) *node {
	at, ok := slices.BinarySearchFunc(b.nodes, name, func(n node, name string) int { return strings.Compare(n.name, name) })
	if !ok {
		b.nodes = slices.Insert(b.nodes, at, node{name: name, views: make([]view, len(b.checks))})
	}
	return &b.nodes[at]
}

// membership takes the state of the cluster, and reports whether it is new.
func (b *Board) membership(e *Members) bool {
	changed := b.quorum != e.Quorum || b.leader != e.Leader || b.leaderName != e.LeaderName
	b.leaderName = e.LeaderName
	b.quorum, b.leader = e.Quorum, e.Leader
	b.forming = b.forming && !b.quorum
	for _, name := range e.Alive {
		b.node(name)
	}
	for i := range b.nodes {
		n := &b.nodes[i]
		alive := slices.Contains(e.Alive, n.name)
		changed = changed || alive != n.alive
		n.alive = alive
	}
	return changed
}

// verdicts takes the log's and returns the checks whose verdict has changed.
func (b *Board) verdicts(down []ID) []int32 {
	was := b.down
	b.down = make(map[ID]bool, len(down))
	changed := make([]int32, 0, 8)
	for _, id := range down {
		b.down[id] = true
		if n, ok := b.index[id]; ok && !was[id] {
			changed = append(changed, n)
		}
	}
	for id := range was {
		if n, ok := b.index[id]; ok && !b.down[id] {
			changed = append(changed, n)
		}
	}
	slices.Sort(changed)
	return changed
}
