package rollout

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lab/slow"
)

var seeds = flag.Uint64("seeds", 0, "how many orders of events to search instead of the default")
var seed = flag.Uint64("seed", 0, "run only this seed and print its trace")

// sim is an in-memory cluster: nodes with their journals, a log, changing leaders, and delayed or
// lost messages.
type sim struct {
	t       *testing.T
	rand    *rand.Rand
	now     time.Duration
	nodes   []*simNode
	log     simLog
	leader  *simLeader
	flight  []flying
	trace   []string
	loss    float64
	healing time.Duration // from then on there are no faults
}

type simLog struct {
	revision uint64
	kept     uint64
	push     string
	phase    Phase
	why      string
	word     bool // an operator has confirmed the push
}

type simNode struct {
	name    string
	journal configstore.Journal
	up      bool
	cut     bool
	broken  bool          // cannot apply the version
	back    time.Duration // when it last ran the new version
}

func (n *simNode) runs() uint64 {
	mark, _ := n.journal.Runs(nil, nil)
	return mark.Version
}

type simLeader struct {
	machine *Machine
	id      int
	polled  time.Duration
}

type flying struct {
	at time.Duration
	do func()
}

const (
	oldVersion = 4
	newVersion = 5
)

func (s *sim) clock() clock.Time {
	return clock.Time{Boot: "b", Since: s.now, Wall: time.Unix(1e9, 0).Add(s.now)}
}

func (s *sim) say(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf("%8.3f ", s.now.Seconds())+fmt.Sprintf(format, args...))
}

// send delivers a message after a delay, or loses it.
func (s *sim) send(n *simNode, do func()) {
	if s.now < s.healing && s.rand.Float64() < s.loss {
		return
	}
	delay := time.Duration(s.rand.IntN(200)) * time.Millisecond
	if s.now < s.healing && s.rand.IntN(20) == 0 {
		delay = time.Duration(s.rand.IntN(15)) * time.Second
	}
	s.flight = append(s.flight, flying{s.now + delay, func() {
		if n.up && !n.cut {
			do()
		}
	}})
}

func (s *sim) plan(confirm time.Duration) Plan {
	var nodes []Candidate
	for i, n := range s.nodes {
		nodes = append(nodes, Candidate{n.name, i / 2})
	}
	return Plan{Steps: Steps(nodes), Watch: 5 * time.Second, Confirm: confirm}
}

// elect creates a new leader, which knows only the log. Messages that the previous leader has sent
// may still arrive.
func (s *sim) elect(confirm time.Duration) {
	id := 1
	if s.leader != nil {
		id = s.leader.id + 1
	}
	s.say("leader %d, the log says %s", id, s.log.phase)
	s.leader = &simLeader{machine: New(s.plan(confirm), s.log.phase, s.log.why, s.now), id: id, polled: s.now}
}

func (s *sim) step(l *simLeader, e Event) {
	before := l.machine.phase
	actions := l.machine.Step(s.now, e)
	if after := l.machine.phase; after != before {
		s.say("leader %d: %s -> %s %s", l.id, before, after, l.machine.Why())
	}
	for _, a := range actions {
		switch a := a.(type) {
		case ToApply:
			s.say("leader %d: apply on %s", l.id, a.Node)
			s.order(l, a.Node, func(n *simNode) {
				if n.broken {
					n.journal.Undo("p", "broken", true, time.Time{})
					s.answer(l, n, Refused{n.name, "broken"})
					return
				}
				if err := n.journal.Try("p", newVersion, s.clock().In(Hold)); err != nil {
					s.answer(l, n, Refused{n.name, err.Error()})
				}
			})
		case ToGoBack:
			s.say("leader %d: %s is to go back", l.id, a.Node)
			s.order(l, a.Node, func(n *simNode) { n.journal.Undo("p", "told", a.Alone, time.Time{}) })
		case ToWrite:
			s.write(l, a.Phase)
		}
	}
}

// order sends a request to a node, which replies with a report.
func (s *sim) order(l *simLeader, name string, do func(*simNode)) {
	for _, n := range s.nodes {
		if n.name == name {
			asked := s.now
			s.send(n, func() {
				do(n)
				s.report(l, n, asked)
			})
		}
	}
}

func (s *sim) report(l *simLeader, n *simNode, asked time.Duration) {
	r := Report{Node: n.name, Asked: asked, Runs: n.journal.Trial != nil}
	if n.journal.WentBack != nil {
		r.WentBack = n.journal.WentBack.Why
	}
	s.answer(l, n, r)
}

func (s *sim) answer(l *simLeader, n *simNode, e Event) {
	s.send(n, func() {
		if s.leader == l {
			s.step(l, e)
		}
	})
}

// write is a compare-and-set by the leader, which is not the only writer.
func (s *sim) write(l *simLeader, p Phase) {
	revision := s.log.revision
	do := func() {
		if s.log.revision != revision || s.log.push == "" || s.log.phase == Undoing && p != Over {
			return
		}
		switch p {
		case Keeping:
			s.kept()
			s.log.kept, s.log.push = newVersion, ""
		case Over:
			s.log.push = ""
		default:
			s.log.phase, s.log.why = p, l.machine.Why()
		}
		s.log.revision++
		s.say("leader %d has written %s", l.id, p)
	}
	if s.now < s.healing && s.rand.Float64() < s.loss {
		return
	}
	s.flight = append(s.flight, flying{s.now + time.Duration(s.rand.IntN(300))*time.Millisecond, do})
}

// watch records when each node last ran the new version.
func (s *sim) watch() {
	for _, n := range s.nodes {
		if n.runs() == newVersion {
			n.back = s.now
		}
	}
}

// kept checks the invariant for keeping a version: no node may have left it longer ago than the
// leader could fail to notice.
func (s *sim) kept() {
	for _, n := range s.nodes {
		if n.runs() != newVersion && s.now-n.back > 2*Fresh {
			s.fail("kept while %s has not run the version for %s", n.name, s.now-n.back)
		}
	}
}

func (s *sim) fail(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(s.trace, "\n"))
}

// live runs a node's own logic: it checks its deadline, and follows the log if it can reach it.
func (s *sim) live(n *simNode) {
	if !n.up {
		return
	}
	if n.journal.Expire(s.clock()) != nil {
		s.say("%s goes back at its deadline", n.name)
	}
	if !n.cut && s.rand.IntN(5) == 0 {
		a := versions.Agreed{Revision: s.log.revision, Kept: s.log.kept, Push: s.log.push, Undoing: s.log.phase == Undoing, Whole: true}
		if n.journal.Course(a, n.runs()) == configstore.Change && n.journal.Agree(a, time.Time{}) {
			s.say("%s follows the log to version %d", n.name, n.journal.Version)
		}
	}
	if v := n.runs(); v != oldVersion && v != newVersion {
		s.fail("%s runs version %d", n.name, v)
	}
}

// disturb injects one random fault or event.
func (s *sim) disturb(confirm time.Duration) {
	n := s.nodes[s.rand.IntN(len(s.nodes))]
	switch s.rand.IntN(7) {
	case 0:
		n.up = !n.up
		s.say("%s is up: %v", n.name, n.up)
		if alone := !slices.ContainsFunc(s.nodes, func(o *simNode) bool { return o != n && o.up && !o.cut }); n.up && (n.cut || alone) && n.journal.StartAlone("it is alone", time.Time{}) != nil {
			s.say("%s starts alone and goes back", n.name)
		}
	case 1:
		n.cut = !n.cut
		s.say("%s is cut off: %v", n.name, n.cut)
	case 2, 3:
		s.elect(confirm)
	case 4:
		if s.leader != nil {
			s.step(s.leader, Bad{n.name, "something is wrong on " + n.name})
		}
	case 5:
		s.log.word = true
	case 6:
		s.leader = nil
		s.say("no leader")
	}
}

func run(t *testing.T, number uint64) []string {
	s := &sim{t: t, rand: rand.New(rand.NewPCG(number, 1)), healing: time.Duration(20+number%100) * time.Second}
	s.loss = []float64{0, 0.02, 0.3}[number%3]
	s.log = simLog{revision: 10, kept: oldVersion, push: "p", phase: Trying}
	for i := range 1 + s.rand.IntN(5) {
		s.nodes = append(s.nodes, &simNode{name: fmt.Sprintf("n%d", i+1), up: true, broken: s.rand.IntN(12) == 0, journal: configstore.Journal{Version: oldVersion, Revision: 9}})
	}
	confirm := time.Duration(s.rand.IntN(2)) * 30 * time.Second
	calm := s.rand.IntN(4) == 0
	const quantum = 50 * time.Millisecond
	for ; s.now < s.healing+Apply+time.Minute; s.now += quantum {
		if s.now < s.healing && !calm && s.rand.IntN(100) == 0 {
			s.disturb(confirm)
		}
		if s.now >= s.healing {
			for _, n := range s.nodes {
				n.up, n.cut = true, false
			}
		}
		if s.leader == nil && s.rand.IntN(60) == 0 {
			s.elect(confirm)
		}
		s.deliverDue()
		for _, n := range s.nodes {
			s.live(n)
		}
		if l := s.leader; l != nil {
			if s.log.push == "" {
				s.step(l, Recorded{Phase: Over})
				continue
			}
			s.step(l, Recorded{Phase: s.log.phase, Why: s.log.why})
			if s.log.word {
				s.step(l, Confirmed{})
			}
			s.step(l, Tick{})
			if s.now-l.polled >= 5*quantum {
				l.polled = s.now
				holds := l.machine.Holds()
				for _, n := range s.nodes {
					s.order(l, n.name, func(n *simNode) {
						if holds {
							n.journal.Extend("p", s.clock().In(Hold))
						}
					})
				}
			}
		}
	}
	s.checkAgreement()
	if calm && s.loss == 0 && (confirm == 0 || s.log.word) {
		for _, n := range s.nodes {
			if n.broken && s.log.kept == newVersion {
				s.fail("kept although %s cannot run it", n.name)
			}
		}
		broken := false
		for _, n := range s.nodes {
			broken = broken || n.broken
		}
		if !broken && s.log.kept != newVersion {
			s.fail("rolled back although nothing has gone wrong")
		}
	}
	s.say("the end: version %d on all", s.log.kept)
	return s.trace
}

// deliverDue delivers the messages whose time has come.
func (s *sim) deliverDue() {
	var due []flying
	for i := 0; i < len(s.flight); {
		if s.flight[i].at <= s.now {
			due = append(due, s.flight[i])
			s.flight = append(s.flight[:i], s.flight[i+1:]...)
			continue
		}
		i++
	}
	for _, f := range due {
		f.do()
		s.watch()
	}
}

// checkAgreement fails unless the push has ended and every node runs the version that was kept.
func (s *sim) checkAgreement() {
	if s.log.push != "" {
		s.fail("the push has not ended")
	}
	for _, n := range s.nodes {
		if n.journal.Version != s.log.kept || n.journal.Trial != nil {
			s.fail("%s runs version %d (on trial: %v), the cluster has agreed on %d", n.name, n.journal.Version, n.journal.Trial != nil, s.log.kept)
		}
	}
}

// In any order of events, every push ends and all nodes end on the log's version. The search must
// cover both outcomes.
func TestAnyOrderOfEvents(t *testing.T) {
	if *seed > 0 {
		t.Log(strings.Join(run(t, *seed), "\n"))
		return
	}
	kept, count := 0, seedCount()
	for n := uint64(1); n <= count; n++ {
		t.Run(fmt.Sprintf("seed=%d", n), func(t *testing.T) {
			trace := run(t, n)
			if strings.HasSuffix(trace[len(trace)-1], fmt.Sprintf("version %d on all", newVersion)) {
				kept++
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d fails; -seed %d prints its trace", n, n)
		}
	}
	t.Logf("%d of %d pushes were kept", kept, count)
	if kept < int(count)/20 || kept > int(count)*19/20 {
		t.Errorf("%d of %d pushes were kept: the search does not cover both outcomes", kept, count)
	}
}

// seedCount returns the value of -seeds, or else the default of the tier.
func seedCount() uint64 {
	switch {
	case *seeds != 0:
		return *seeds
	case slow.Requested():
		return 1500
	}
	return 300
}
