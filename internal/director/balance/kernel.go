package balance

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	// applyTime is the timeout for one batch of operations. The kernel takes about 10,000 a second,
	// and the next comparison finds what was left out.
	applyTime = 20 * time.Second
	// The pause between two comparisons is at least readPause, and readShare times the duration of
	// one. Garbage collection doubles that cost.
	readPause = 5 * time.Second
	readShare = 300
	// readLimit caps the pause, because comparisons are slow on a busy machine.
	readLimit = time.Minute
	// maxCompareCost bounds the cost that is attributed to one service or real server, which limits
	// how long a stall of this process delays the next comparison of a small table.
	maxCompareCost = time.Millisecond
	// absentShare multiplies the pause on a host without IPVS.
	absentShare = 6
	// After promptRepairs comparisons in a row that each led to a repair, the pause doubles with
	// every further one, up to maxRepairDoublings times.
	promptRepairs      = 3
	maxRepairDoublings = 3
)

// table queues IPVS operations, and the notifications that have to follow them. Only the loop uses
// it, except for run.
type table struct {
	b      *Balancer
	kernel ipvs.Kernel
	absent error // why IPVS is unavailable

	waiting  work
	busy     bool
	lost     bool // some operations may have failed, so a difference is not drift
	queue    chan work
	nextRead time.Time
	futile   int // comparisons in a row that had to repair something
	done     chan struct{}
}

// work is one batch for the goroutine.
type work struct {
	ops   []lvs.Op
	read  bool
	after []func()
}

func (w *work) empty() bool { return len(w.ops) == 0 && !w.read && len(w.after) == 0 }

// open connects to the kernel if necessary, and reads the table. Prepare calls it before the loop
// uses the table.
func (t *table) open(g *config.Global) (*lvs.Table, error) {
	var have *lvs.Table
	var err error
	t.b.do(func() {
		if err = t.connect(g); err != nil || t.b.started {
			return
		}
		ctx, cancel := within(openTime)
		defer cancel()
		have, err = t.kernel.Read(ctx)
	})
	return have, err
}

// connect opens the connection and starts the goroutine, once.
func (t *table) connect(g *config.Global) error {
	if t.kernel != nil {
		return nil
	}
	k, err := t.b.opt.Kernel(g)
	if err != nil {
		return err
	}
	t.kernel, t.queue, t.done = k, make(chan work), make(chan struct{})
	go t.run(t.kernel, t.queue, t.done)
	return nil
}

// state records whether IPVS is available, and reports a change.
func (t *table) state(err error) {
	was := t.absent
	t.absent, t.b.moved = err, true
	switch {
	case err != nil && was == nil:
		t.b.log.Error("IPVS is not available; health checks and notifications continue without it", logalarm.Tracked(), "err", err)
		t.b.opt.Event(reasoncode.IPVSUnavailable, "", "IPVS is not available; health checks and notifications continue without it: "+err.Error())
	case err == nil && was != nil:
		t.b.log.Info("IPVS is available again")
		t.b.opt.Event(reasoncode.IPVSAvailable, "", "IPVS is available again")
	}
}

func (t *table) enqueue(ops []lvs.Op) {
	t.waiting.ops = append(t.waiting.ops, ops...)
	t.push()
}

// after runs f once all queued operations have been sent to the kernel. The planner emits
// operations first within a Step, so its order is kept.
func (t *table) after(f func()) {
	if !t.busy && t.waiting.empty() {
		f()
		return
	}
	t.waiting.after = append(t.waiting.after, f)
}

// push hands the waiting work to the goroutine, unless that is busy.
func (t *table) push() {
	if t.busy || t.waiting.empty() {
		return
	}
	// Dropping operations without IPVS loses nothing: the next comparison finds them missing.
	unavailable := t.kernel == nil || t.absent != nil && !t.waiting.read
	if unavailable || len(t.waiting.ops) == 0 && !t.waiting.read {
		t.waiting.ops = nil
		t.finish(&t.waiting)
		return
	}
	t.busy = true
	t.queue <- t.waiting
	t.waiting = work{}
}

func (t *table) finish(w *work) {
	after := w.after
	w.after = nil
	for _, f := range after {
		f()
	}
}

func (t *table) poll(now time.Time) {
	if t.nextRead.IsZero() || now.Before(t.nextRead) {
		return
	}
	if err := t.connect(&t.b.plan.setup.Model.Global); err != nil {
		t.state(err)
		t.soon()
		return
	}
	t.nextRead = time.Time{}
	t.waiting.read = true
	t.push()
}

// soon schedules a comparison after the usual pause.
func (t *table) soon() {
	pause := t.b.opt.Compare
	switch {
	case ipvs.IsUnavailable(t.absent):
		pause *= absentShare
	case t.absent != nil:
		pause = time.Second // it timed out, as when the module is loading
	}
	t.nextRead = time.Now().Add(pause)
}

type outcome struct {
	work    // the finished batch
	refused []lvs.OpError
	err     error
	table   *lvs.Table
	readErr error
	took    time.Duration
}

func (t *table) run(k ipvs.Kernel, queue <-chan work, done chan<- struct{}) {
	defer close(done)
	for {
		w, more := <-queue
		if !more {
			return
		}
		o := outcome{read: w.read, after: w.after}
		if len(w.ops) > 0 {
			ctx, cancel := within(applyTime)
			began := time.Now()
			o.refused, o.err = k.Apply(ctx, w.ops)
			cancel()
			if t.b.opt.Applied != nil {
				t.b.opt.Applied(w.ops, began)
			}
		}
		if w.read {
			ctx, cancel := within(applyTime)
			began := time.Now()
			o.table, o.readErr = k.Read(ctx)
			o.took = time.Since(began)
			cancel()
		}
		t.b.later(func() { t.answered(&o) })
	}
}

func (t *table) answered(o *outcome) {
	t.busy = false
	b := t.b
	if o.err != nil {
		t.failed(o.err)
	}
	if len(o.refused) > 0 {
		t.b.log.Error("the kernel refuses IPVS entries, will retry", logalarm.Tracked(), "count", len(o.refused), "first", o.refused[0].Error())
		b.opt.Event(reasoncode.KernelRejected, "", "the kernel refuses "+o.refused[0].Error())
		b.act(b.planner.Step(time.Now(), lvs.KernelErrors{Errors: o.refused}))
	}
	t.finish(&o.work)
	if o.read {
		t.compared(o)
	}
	t.push()
}

// failed handles a broken connection, after which the result of the batch is unknown.
func (t *table) failed(err error) {
	if ipvs.IsUnavailable(err) {
		t.state(err)
		t.soon()
		return
	}
	t.b.log.Error("the kernel does not respond; rereading the IPVS table", "err", err)
	t.lost = true
	t.nextRead = time.Now().Add(time.Second)
}

func (t *table) compared(o *outcome) {
	pause := t.b.opt.Compare
	switch {
	case ipvs.IsUnavailable(o.readErr):
		t.state(o.readErr)
		pause *= absentShare
	case o.readErr != nil:
		t.b.log.Warn("cannot read the IPVS table, will retry", "err", o.readErr)
	default:
		wasAbsent := t.absent != nil
		t.state(nil)
		began, repairs := time.Now(), t.b.repairs
		// The table that was read lacks the operations that are still queued.
		if len(t.waiting.ops) == 0 {
			t.b.act(t.b.planner.Step(time.Now(), lvs.KernelTable{Table: o.table, Drift: !wasAbsent && !t.lost}))
			t.lost = false
		}
		if !t.b.ending {
			t.b.syncer.compare()
			t.b.repairMarks()
			t.b.updateSysctls(t.b.drains.planned)
		}
		pause = max(t.backOff(pause, t.b.repairs != repairs), pauseForCost(o.table, o.took+time.Since(began)))
	}
	t.nextRead = time.Now().Add(pause)
}

// pauseForCost returns the least pause after a comparison of a table that took this long.
func pauseForCost(compared *lvs.Table, took time.Duration) time.Duration {
	size := len(compared.Entries)
	for n := range compared.Entries {
		size += len(compared.Entries[n].Dests)
	}
	cost := min(took, time.Duration(size)*maxCompareCost)
	return min(readShare*cost, readLimit)
}

// backOff lengthens the pause before the next comparison while repairs do not stick.
func (t *table) backOff(pause time.Duration, repaired bool) time.Duration {
	t.futile++
	if !repaired {
		t.futile = 0
	}
	return backoff.Delay(pause, pause<<maxRepairDoublings, t.futile-promptRepairs)
}

// counters reads the kernel's connection counters. The loop must not call it.
func (b *Balancer) counters(ctx context.Context) []ipvs.Counters {
	var k ipvs.Kernel
	b.do(func() {
		if b.table.absent == nil {
			k = b.table.kernel
		}
	})
	if k == nil {
		return nil
	}
	all, err := k.AllCounters(ctx)
	if err != nil {
		b.log.Debug("no counters", "err", err)
		return nil
	}
	return all
}

// close stops the goroutine and closes the connection, within ctx. The loop has ended.
func (t *table) close(ctx context.Context) {
	if t.kernel == nil {
		return
	}
	close(t.queue)
	select {
	case <-t.done:
	case <-ctx.Done():
	}
	if err := t.kernel.Close(); err != nil {
		t.b.log.Debug("closing IPVS", "err", err)
	}
}
