package push

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// lead drives the running push whenever this node is the Raft leader.
func (c *Pusher) lead() {
	changed, branched := c.set.Store.Watch(), c.history.watch()
	again := time.Tick(2 * time.Second) // an election does not change the log
	for c.set.Pause() && c.waitEither(changed, branched, again) {
		switch h, _, err := versionlog.Read(c.history.current()); {
		case err != nil || h.Push == nil:
		case c.leadsPushes():
			c.leadPush(h.Push)
		default:
			c.endStuckPush()
		}
	}
}

func (c *Pusher) leadsPushes() bool { return c.history.hasBranch() || c.leads() }

func (c *Pusher) leads() bool { return c.set.Store.Leads() && c.set.Store.Status().Quorum }

const pollInterval = 250 * time.Millisecond // how often nodes are polled during a push

// leading is the leader's state for one push. Only the loop in leadPush touches the machine.
type leading struct {
	c       *Pusher
	push    *versions.Push
	names   []string
	machine *rollout.Machine
	judge   rollout.Judge
	began   time.Time
	// reminded is the remaining time of the last confirmation reminder.
	reminded time.Duration
	holds    atomic.Bool             // polls extend the nodes' deadlines
	left     atomic.Int64            // see configOrder.Left
	seen     map[string]rollout.Seen // each node's last report
	last     atomic.Pointer[[]rollout.Seen]
	answered atomic.Pointer[rollout.Answered]
	events   chan rollout.Event
	polled   chan nodeReport
	ctx      context.Context

	judgedRound time.Duration // Answered.At of the last round of probes that the machine has got
}

// leadPush drives the push until it ends or another node becomes the leader.
func (c *Pusher) leadPush(push *versions.Push) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	if push.Together && push.State == versions.Trying {
		// A slow disk must not delay the switch of one node. An error shows again when the node applies.
		c.reports(ctx, rollout.Silence/2, push.Names(), configOrder{Push: push.ID, Version: push.Version, Do: "prepare", Brief: true})
	}
	l := &leading{
		c: c, push: push, names: push.Names(), began: time.Now(), ctx: ctx,
		judge:  rollout.Judge{Baseline: push.Before, Together: push.Together, OnlyOutages: push.Options.Now},
		events: make(chan rollout.Event), polled: make(chan nodeReport), seen: map[string]rollout.Seen{},
	}
	first := c.reports(ctx, pollTime, l.names, configOrder{Push: push.ID, Version: push.Version, Brief: !push.IsJudged()})
	plan := planOf(push, first, c.confirmLeft(push))
	l.machine = rollout.New(plan, rollout.PhaseOf(push.State), push.Why, l.now())
	if push.Confirmed != "" {
		l.step(rollout.Confirmed{})
	}
	l.holds.Store(l.machine.Holds())
	c.log.Info("leading the push of a configuration", "push", push.ID, "version", push.Version, "steps", fmt.Sprint(plan.Steps))
	for i := range first {
		l.take(nodeReport{0, first[i]})
	}
	for _, name := range l.names {
		o := configOrder{Push: push.ID, Version: push.Version, Brief: !push.IsJudged()}
		l.c.all.Go(func() { l.poll(name, o) })
	}
	if !push.Options.Now {
		l.c.all.Go(func() { l.reach() })
	}
	tick := time.Tick(pollInterval)
	for {
		var handle func()
		select {
		case <-c.life.Done():
			return
		case e := <-l.events:
			handle = func() { l.step(e) }
		case a := <-l.polled:
			handle = func() { l.take(a) }
		case <-tick:
			handle = l.tick
		}
		// The log comes first, because a node's reply may be the result of an abort that is recorded there.
		if !c.leadsPushes() || !l.followLog() {
			return
		}
		handle()
	}
}

func (l *leading) tick() {
	l.step(rollout.Tick{})
	l.check()
	l.warnOfDeadline()
}

func (l *leading) warnOfDeadline() {
	if l.push.State != versions.Confirming {
		return
	}
	left := l.machine.Left(l.now())
	for _, step := range []time.Duration{15 * time.Second, time.Minute, 5 * time.Minute} {
		if left <= step && l.push.Options.Confirm > step {
			if l.reminded != step {
				l.reminded = step
				l.c.host.Event(reasoncode.PushConfirmationDue, "", fmt.Sprintf("version %d will be rolled back in %s unless you run keepmesh config confirm", l.push.Version, phrase.Duration(step)))
			}
			return
		}
	}
}

func (l *leading) now() time.Duration { return time.Since(l.began) }

// planOf returns the order and timing of a push. left is the time that remains to confirm
// the push.
func planOf(push *versions.Push, reports []client.ConfigReport, left time.Duration) rollout.Plan {
	var nodes []rollout.Candidate
	for i := range reports {
		nodes = append(nodes, candidateOf(&reports[i]))
	}
	return rollout.PlanOf(push, nodes, left)
}

// followLog feeds the push's recorded state to the machine. It returns false once the push has
// ended.
func (l *leading) followLog() bool {
	h, _, err := versionlog.Read(l.c.history.current())
	if err != nil || h.Push == nil || h.Push.ID != l.push.ID {
		return false
	}
	l.push = h.Push
	if h.Push.Confirmed != "" {
		l.step(rollout.Confirmed{}) // it was in time, even if this leader sees it late
	}
	l.step(rollout.Recorded{Phase: rollout.PhaseOf(h.Push.State), Why: h.Push.Why})
	return true
}

// poll queries one node in a loop, independently of the others. Each poll extends the node's
// deadline.
func (l *leading) poll(name string, o configOrder) {
	for {
		if o.Hold = 0; l.holds.Load() {
			o.Hold = rollout.Hold
		}
		o.Left = time.Duration(l.left.Load())
		asked := l.now()
		ctx, cancel := context.WithTimeout(l.ctx, rollout.Silence/2)
		r := l.c.order(ctx, name, &o)
		cancel()
		select {
		case l.polled <- nodeReport{asked, r}:
		case <-l.ctx.Done():
			return
		}
		if !clock.Wait(l.ctx, pollInterval) {
			return
		}
	}
}

type nodeReport struct {
	asked  time.Duration
	report client.ConfigReport
}

func (l *leading) take(a nodeReport) {
	r := &a.report
	if r.Silent {
		return
	}
	l.seen[r.Node] = seenOf(r, a.asked)
	l.step(rollout.Report{Node: r.Node, Asked: a.asked, Runs: r.OnTrial, WentBack: r.Back})
}

func (l *leading) check() {
	if !l.push.IsJudged() {
		return
	}
	var all []rollout.Seen
	for _, name := range l.names {
		if s, heard := l.seen[name]; heard {
			all = append(all, s)
		}
	}
	l.last.Store(&all)
	// Wait for all reports, because a missing node may hold what the others do not.
	if !l.machine.Holds() || len(all) < len(l.names) {
		return
	}
	var answered rollout.Answered
	if m := l.answered.Load(); m != nil {
		answered = *m
	}
	if bad, any := l.judge.Look(l.now(), all, answered); any {
		l.step(bad)
	} else if l.judge.Doubts {
		l.step(rollout.Doubt{})
	}
	if l.judge.Awaits {
		l.step(rollout.Pending{})
	}
	if answered.At > l.judgedRound {
		l.judgedRound = answered.At
		l.step(rollout.Probed{Asked: answered.At, IsDoubtful: l.judge.Doubts})
	}
}

func (l *leading) reach() {
	for {
		if nodes := l.last.Load(); nodes != nil {
			asked := l.now()
			ctx, cancel := context.WithTimeout(l.ctx, rollout.Silence) // the end of a push waits for the rounds
			answered := l.c.prober.answered(ctx, *nodes, false)
			cancel()
			answered.At = asked
			l.answered.Store(&answered)
		}
		if !clock.Wait(l.ctx, pollInterval) {
			return
		}
	}
}

func seenOf(r *client.ConfigReport, asked time.Duration) rollout.Seen {
	s := rollout.Seen{Node: r.Node, At: asked - time.Duration(r.AgeMS)*time.Millisecond, Runs: r.OnTrial, Failing: r.Failing}
	s.HandingOver, s.Pending = r.HandingOver, r.Pending
	for _, i := range r.Instances {
		s.Instances = append(s.Instances, rollout.Instance(i))
	}
	return s
}

func (l *leading) step(e rollout.Event) {
	actions := l.machine.Step(l.now(), e)
	l.holds.Store(l.machine.Holds())
	l.left.Store(int64(l.machine.Left(l.now())))
	for _, a := range actions {
		switch a := a.(type) {
		case rollout.ToApply:
			o := configOrder{Push: l.push.ID, Version: l.push.Version, Do: "apply", Hold: rollout.Hold, Brief: true}
			if a.HandOver {
				o.Leave = l.push.Options.Watch
			}
			l.c.all.Go(func() { l.apply(a.Node, o) })
		case rollout.ToGoBack:
			o := configOrder{Push: l.push.ID, Version: l.push.Version, Do: "back", Why: l.machine.Why(), Alone: a.Alone, Brief: true}
			l.c.all.Go(func() { l.rollBack(a.Node, o) })
		case rollout.ToWrite:
			id, reason := l.push.ID, l.machine.Why()
			l.c.all.Go(func() { l.write(id, a.Phase, reason) })
		}
	}
}

func (l *leading) notify(e rollout.Event) {
	select {
	case l.events <- e:
	case <-l.ctx.Done():
	}
}

func (l *leading) rollBack(name string, o configOrder) {
	ctx, cancel := context.WithTimeout(l.ctx, reloadTime)
	defer cancel()
	if r := l.c.order(ctx, name, &o); !r.Silent {
		l.notify(rollout.Report{Node: name, Asked: l.now(), Runs: r.OnTrial, WentBack: r.Back})
	}
}

// apply orders a node to try the version, and retries while there is no reply, as after a restart
// of its process. The machine enforces the timeout.
func (l *leading) apply(name string, o configOrder) {
	ctx, cancel := context.WithTimeout(l.ctx, rollout.Apply)
	defer cancel()
	r := l.c.order(ctx, name, &o)
	for r.Silent {
		if !clock.Wait(ctx, rollout.Repeat) {
			return
		}
		r = l.c.order(ctx, name, &o)
	}
	if r.Error != "" {
		l.notify(rollout.Refused{Node: name, Why: r.Error})
		return
	}
	l.notify(rollout.Report{Node: name, Asked: l.now(), Runs: r.OnTrial, WentBack: r.Back})
}

// write records the push's phase in the log. It never overwrites a concurrent change, which the
// loop passes to the machine instead.
func (l *leading) write(id string, phase rollout.Phase, reason string) {
	// Not l.ctx, which ends as soon as the loop reads this write.
	ctx, cancel := context.WithTimeout(context.Background(), proposeTime)
	defer cancel()
	history := l.c.history.current()
	h, revision, err := versionlog.Read(history)
	if err != nil || h.Push == nil || h.Push.ID != id {
		return
	}
	push := *h.Push
	if !rollout.Record(&h, phase, reason, time.Now()) {
		return
	}
	if h.Push != nil {
		push = *h.Push
	}
	_, err = versionlog.Write(ctx, history, &h, revision)
	if err != nil {
		if !errors.Is(err, consensus.ErrConflict) {
			l.c.log.Warn("cannot record the progress of the push", "err", err)
		}
		return
	}
	l.c.written(phase, &push)
	if phase == rollout.Over || phase == rollout.Keeping {
		versionlog.Tidy(ctx, history, &h, time.Now())
	}
}

func (c *Pusher) written(phase rollout.Phase, push *versions.Push) {
	name := fmt.Sprintf("version %d (push %s by %s)", push.Version, push.ID, push.Who)
	switch phase {
	case rollout.Keeping:
		c.host.Event(reasoncode.PushCompleted, "", name+" is active on "+phrase.Either(c.history.hasBranch(), "this node", "all nodes"))
	case rollout.Confirming:
		c.host.Event(reasoncode.PushUnconfirmed, "", name+" runs on all nodes and must be confirmed by "+phrase.Time(push.Deadline))
	case rollout.Undoing:
		c.host.Event(reasoncode.PushRolledBack, "", name+" is rolled back: "+rollout.Cause(push.Why))
	case rollout.Over, rollout.Trying:
	}
}
