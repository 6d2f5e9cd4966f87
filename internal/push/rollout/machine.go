package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// The timeouts of a push.
const (
	// Hold is how long a node keeps a version on trial after the last renewal. It covers the
	// election of a new leader.
	Hold  = 20 * time.Second
	Apply = 3 * time.Minute // timeout of a node's reload, which is slow on a busy machine
	// Silence is how long a node may be unreachable before it counts as gone. A busy node loses no
	// address, so the push waits for it.
	Silence = 10 * time.Second
	Fresh   = 3 * time.Second // maximum age of a node's last report for the push to continue
	Settle  = 3 * time.Second // how long an intermediate step is watched at most
	Repeat  = time.Second     // retry interval of an action that has had no effect

	MaxAwait = 3 * time.Minute // the usual Plan.AwaitChecks
	// BriefWatch and BriefAwait are Plan.Watch and Plan.AwaitChecks of a push without a canary. The first
	// exceeds the age of any snapshot in a report.
	BriefWatch = 1500 * time.Millisecond
	BriefAwait = 4 * time.Second
)

// Plan is the order and the timing of one push.
type Plan struct {
	Steps [][]string    // the nodes in order; those in one step switch together
	Watch time.Duration // how long the canary is watched, and all nodes at the end
	AtEnd time.Duration // minimum time for which all nodes are watched and the LAN is Probed at the end
	// AwaitChecks is how much longer a watch may last while checks are Pending.
	AwaitChecks time.Duration
	// AtOnce means that all nodes of a step must switch at the same moment, so none does until all
	// are reachable.
	AtOnce  bool
	Confirm time.Duration // time for an operator to confirm; 0 if no confirmation is needed
	Waited  time.Duration // how much of Confirm had passed when this leader was elected
	// HandOver means that the canary hands its addresses over while it is watched.
	HandOver bool
}

// Phase is the stage that a push has reached.
type Phase int

// The phases, in order. Undoing also leads to Over.
const (
	Trying     Phase = iota // applying the version node by node
	Confirming              // all run it, and an operator must confirm
	Keeping                 // all run it, and that is being recorded
	Undoing                 // rolling back
	Over
)

// String returns the phase's name in lower case.
func (p Phase) String() string {
	return [...]string{"trying", "confirming", "keeping", "undoing", "over"}[p]
}

type state int

const (
	unknown  state = iota // a new leader has no report from it yet
	previous              // runs the previous version
	told                  // was told to apply the new version
	running               // runs the new version
)

type node struct {
	name  string
	step  int
	state state
	heard time.Duration // when it last replied
	asked time.Duration // when it last got an order
	since time.Duration // when it reported this state
	began time.Duration // when it was first told to apply
}

// Machine drives one push on the leader. It does no I/O and is not safe for concurrent use.
type Machine struct {
	plan   Plan
	phase  Phase
	nodes  []*node
	now    time.Duration
	reason string
	first  string // the node to roll back first
	// doubt means that the outcome may already be in the log. A node that no longer has the version
	// on trial may have read that it is kept.
	doubt bool

	doubted   time.Duration // when a possible problem was last reported
	pending   time.Duration // when Pending was last reported
	rounds    []Probed      // the last maxRounds, oldest first
	written   time.Duration // when a write was last requested
	entered   time.Duration // when the phase began
	confirmed bool
	recorded  Phase // the phase in the log
}

// New returns the machine for a push whose recorded phase is Trying, Confirming or Undoing, with
// the reason for the last. A new leader starts the same way as the first.
func New(plan Plan, recorded Phase, why string, now time.Duration) *Machine {
	m := &Machine{plan: plan, phase: recorded, recorded: recorded, reason: why, now: now, entered: now - plan.Waited, written: now - Repeat}
	for n, step := range plan.Steps {
		for _, name := range step {
			m.nodes = append(m.nodes, &node{name: name, step: n, heard: now, asked: now - Repeat})
		}
	}
	return m
}

// Why returns the reason for the rollback, or "" if there is none.
func (m *Machine) Why() string { return m.reason }

// Left returns how long the version can still be confirmed, or 0 if no confirmation is pending.
func (m *Machine) Left(now time.Duration) time.Duration {
	if m.phase != Confirming {
		return 0
	}
	return max(m.plan.Confirm-(now-m.entered), 0)
}

// Event is an input of the Machine.
type Event interface{ event() }

type (
	// Tick reports that time has passed.
	Tick struct{}
	// Report is a node's reply. It says whether the node runs the version on trial, or why it
	// rolled back by itself.
	Report struct {
		Node string
		// Asked is when the request was sent. Any later change is newer than this reply, which may
		// have been overtaken.
		Asked    time.Duration
		Runs     bool
		WentBack string
	}
	// Refused reports that a node could not apply the version.
	Refused struct{ Node, Why string }
	// Bad reports a new problem in the cluster. Node is rolled back first.
	Bad struct{ Node, Why string }
	// Doubt reports a problem that has not yet lasted long enough to count.
	Doubt struct{}
	// Pending reports that a check of the new version is still undecided.
	Pending struct{}
	// Probed reports that a round of probes on the LAN has been judged.
	Probed struct {
		Asked      time.Duration // when the round began
		IsDoubtful bool          // as for Doubt
	}
	// Abort asks for a rollback, on an operator's request or because the push cannot continue.
	Abort struct{ Why string }
	// Confirmed reports that an operator has confirmed the version.
	Confirmed struct{}
	// Recorded reports the push's phase in the log. Over means that it has been closed there.
	Recorded struct {
		Phase Phase
		Why   string // the recorded reason for the rollback, in the phase Undoing
	}
)

func (Tick) event()      {}
func (Report) event()    {}
func (Refused) event()   {}
func (Bad) event()       {}
func (Doubt) event()     {}
func (Pending) event()   {}
func (Probed) event()    {}
func (Abort) event()     {}
func (Confirmed) event() {}
func (Recorded) event()  {}

// Action is an output of the Machine, which the caller carries out.
type Action interface{ action() }

// The actions. Each may be repeated until it takes effect.
type (
	// ToApply tells a node to put the version on trial, optionally after handing over its
	// addresses.
	ToApply struct {
		Node     string
		HandOver bool
	}
	// ToGoBack tells a node to return to the previous version. Alone is set if a node that rolls
	// back later holds the same addresses meanwhile.
	ToGoBack struct {
		Node  string
		Alone bool
	}
	// ToWrite records the push's phase in the log. Keeping closes it as kept, and Over as rolled
	// back.
	ToWrite struct{ Phase Phase }
)

func (ToApply) action()  {}
func (ToGoBack) action() {}
func (ToWrite) action()  {}

// Step processes one event and returns the actions to take.
func (m *Machine) Step(now time.Duration, e Event) []Action {
	m.now = max(m.now, now)
	switch e := e.(type) {
	case Tick:
	case Report:
		m.report(e)
	case Refused:
		if n := m.node(e.Node); n != nil && m.phase == Trying {
			n.state = previous
			m.undo(e.Node, e.Node+": "+e.Why)
		}
	case Bad:
		m.undo(e.Node, e.Why)
	case Doubt:
		m.doubted = m.now
	case Pending:
		m.pending = m.now
	case Probed:
		m.rounds = append(m.rounds[max(len(m.rounds)+1-maxRounds, 0):], e)
	case Abort:
		m.undo("", e.Why)
	case Confirmed:
		m.confirmed = true
	case Recorded:
		m.record(e)
	}
	if n := m.silent(); n != nil && (m.phase == Trying || m.phase == Confirming) {
		m.undo(n.name, n.name+" has become unreachable")
	}
	switch m.phase {
	case Trying:
		return m.try()
	case Confirming:
		return m.confirm()
	case Keeping:
		return m.keep()
	case Undoing:
		return m.rollBack()
	case Over:
	}
	return nil
}

func (m *Machine) node(name string) *node {
	i := slices.IndexFunc(m.nodes, func(n *node) bool { return n.name == name })
	if i < 0 {
		return nil
	}
	return m.nodes[i]
}

func (m *Machine) report(r Report) {
	n := m.node(r.Node)
	if n == nil {
		return
	}
	n.heard = max(n.heard, r.Asked)
	if r.Asked < n.since {
		return
	}
	switch {
	case r.Runs && n.state != running:
		// a request sent at this same instant may have been answered earlier
		n.state, n.since = running, m.now+1
	case !r.Runs && r.WentBack != "":
		n.state, n.since = previous, m.now
		m.undo(r.Node, r.Node+" rolled back by itself: "+r.WentBack)
	case !r.Runs && n.state == running:
		n.state, n.since = previous, m.now
		m.undo(r.Node, r.Node+" no longer runs the version")
	case !r.Runs && n.state == unknown:
		n.state = previous
	}
}

// record adopts the phase and the reason in the log, which override this machine's own.
func (m *Machine) record(r Recorded) {
	m.recorded = r.Phase
	if r.Phase == Undoing {
		m.reason = r.Why
	}
	if r.Phase == Over || r.Phase == Undoing {
		m.enter(r.Phase)
	}
}

func (m *Machine) enter(p Phase) {
	if m.phase != p {
		m.phase, m.entered, m.written = p, m.now, m.now-Repeat
	}
}

// undo starts the rollback. In the phase Keeping the version may already be kept, and only the log
// can overrule that.
func (m *Machine) undo(first, why string) {
	if m.phase == Undoing || m.phase == Over {
		return
	}
	m.reason, m.first, m.doubt = why, first, m.phase == Keeping
	m.enter(Undoing)
	for _, n := range m.nodes {
		n.asked = m.now - Repeat
	}
}

func (m *Machine) silent() *node {
	for _, n := range m.nodes {
		limit := Silence
		if n.state == told {
			limit = Hold // by then it has rolled back by itself
		}
		if n.state != previous && m.now-max(n.heard, n.began) >= limit {
			return n
		}
	}
	return nil
}

func (m *Machine) try() []Action {
	if slices.ContainsFunc(m.nodes, func(n *node) bool { return n.state == unknown }) {
		return nil // it will either reply or time out soon
	}
	// A previous leader may have used another order, so the latest start counts.
	var last time.Duration
	for s, names := range m.plan.Steps {
		var out []Action
		ready := true
		waits := m.waits(names)
		for _, name := range names {
			n := m.node(name)
			switch n.state {
			case previous:
				if m.now-n.heard >= Silence {
					m.undo("", n.name+" is unreachable")
					return m.rollBack()
				}
				if waits || m.now-n.heard >= Fresh {
					ready = false
					continue
				}
				n.state, n.began = told, m.now
				out, n.asked, ready = append(out, ToApply{name, s == 0 && m.plan.HandOver}), m.now, false
			case told:
				ready = false
				if m.now-n.began >= Apply {
					m.undo(name, fmt.Sprintf("%s has not applied it within %s", name, Apply))
					return m.rollBack()
				}
			case running:
				last = max(last, n.since)
			case unknown:
			}
		}
		if !ready {
			return out
		}
		// The watch ends only after every node has reported once more.
		if watch := m.watch(s); watch > 0 && (!m.heardSince(last+watch) || m.doubts(last+watch)) {
			return nil
		}
	}
	if m.plan.AtEnd > 0 && !m.isProbedSince(last+m.plan.AtEnd-noticeTime) {
		return nil
	}
	if m.plan.Confirm > 0 && !m.confirmed {
		m.enter(Confirming)
		return m.confirm()
	}
	m.enter(Keeping)
	return m.keep()
}

// waits reports whether a step that must switch at once is waiting for a slow node.
func (m *Machine) waits(names []string) bool {
	has := func(is func(*node) bool) bool {
		return slices.ContainsFunc(names, func(name string) bool { return is(m.node(name)) })
	}
	return m.plan.AtOnce && has(func(n *node) bool { return m.now-n.heard >= Fresh }) && !has(func(n *node) bool { return n.state != previous })
}

// doubts reports whether a step's watch is extended because of a very recent problem or an undecided
// check. The extension is limited, so a flapping problem cannot delay the push forever.
func (m *Machine) doubts(end time.Duration) bool {
	isRecent := func(t time.Duration) bool { return t != 0 && m.now-t < Repeat }
	awaited := min(max(end, m.pending), end+m.plan.AwaitChecks) // a late result can still raise a doubt
	return (isRecent(m.pending) && m.now-end < m.plan.AwaitChecks) || (isRecent(m.doubted) && m.now-awaited < Silence)
}

const (
	// clearRounds rounds of probes in a row must find nothing. The first may rely on a state from before a stall.
	clearRounds = 2
	// maxRounds ends the wait for them, so that a flapping problem cannot delay the push forever.
	maxRounds = 12
)

// isProbedSince reports whether the probes since t would have found a router that holds beside a member. It
// counts rounds, because time also passes while a busy node makes no probe.
func (m *Machine) isProbedSince(t time.Duration) bool {
	all, clearInARow := 0, 0
	for _, round := range m.rounds {
		if round.Asked < t {
			continue
		}
		all++
		clearInARow++
		if round.IsDoubtful {
			clearInARow = 0
		}
	}
	return clearInARow >= clearRounds || all == maxRounds
}

// heardSince reports whether all nodes that run the version have replied since t.
func (m *Machine) heardSince(t time.Duration) bool {
	return !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.state == running && n.heard < t })
}

func (m *Machine) watch(step int) time.Duration {
	switch step {
	case len(m.plan.Steps) - 1:
		return max(m.plan.Watch, m.plan.AtEnd)
	case 0:
		return m.plan.Watch
	}
	return min(m.plan.Watch, Settle)
}

func (m *Machine) confirm() []Action {
	switch {
	case m.confirmed:
		m.enter(Keeping)
		return m.keep()
	case m.recorded == Confirming && m.now-m.entered >= m.plan.Confirm:
		m.undo("", "it was not confirmed within "+phrase.Duration(m.plan.Confirm))
		return m.rollBack()
	case m.recorded != Confirming:
		return m.write(Confirming)
	}
	return nil
}

// keep records success while all nodes run the version. A node that does not reply at this moment
// may be rolling back.
func (m *Machine) keep() []Action {
	for _, n := range m.nodes {
		if n.state == unknown && m.now-n.heard < Silence {
			return nil // it will either reply or time out soon
		}
		if n.state != running || m.now-n.heard >= Silence {
			m.undo(n.name, n.name+" has become unreachable")
			return m.rollBack()
		}
	}
	if !m.heardSince(m.now - Fresh) {
		return nil
	}
	return m.write(Keeping)
}

func (m *Machine) write(p Phase) []Action {
	if m.now-m.written < Repeat {
		return nil
	}
	m.written = m.now
	return []Action{ToWrite{p}}
}

// rollBack tells every node that may run the version to roll back. An unreachable one does so at
// its own deadline.
func (m *Machine) rollBack() []Action {
	var out []Action
	if m.recorded != Undoing {
		if out = m.write(Undoing); m.doubt {
			return out
		}
	}
	left := false
	order := slices.Clone(m.nodes)
	slices.SortStableFunc(order, func(a, b *node) int {
		return cmp.Or(before(a.name == m.first, b.name == m.first), b.step-a.step) // holders first
	})
	for _, n := range order {
		if n.state == previous {
			continue
		}
		left = true
		if m.now-n.asked >= Repeat {
			n.asked = m.now
			out = append(out, ToGoBack{n.name, m.plan.AtOnce})
		}
	}
	if left && m.now-m.entered < Hold+Fresh || m.recorded != Undoing {
		return out
	}
	return append(out, m.write(Over)...)
}

// Holds reports whether the nodes that run the version should keep it for now.
func (m *Machine) Holds() bool {
	return m.phase == Trying || m.phase == Confirming || m.phase == Keeping
}
