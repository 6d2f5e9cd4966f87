package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// earlierEvents may precede a failover. Each returns when it is over.
var earlierEvents = []func(ctx context.Context, y *system, holder, backup *node){
	func(context.Context, *system, *node, *node) {}, // only the previous failover
	func(ctx context.Context, y *system, _, backup *node) { // a backup is paused
		thaw := frozen(ctx, y, backup)
		sleep(ctx, 100*time.Millisecond+rand.N(time.Second))
		thaw(ctx)
	},
	func(ctx context.Context, y *system, _, backup *node) { // a backup stops and starts
		backup.terminate(ctx)
		must(backup.proc.Wait(ctx))
		y.ready(ctx, backup)
	},
	func(ctx context.Context, _ *system, _, backup *node) { // a backup restarts
		must(backup.host.Run(ctx, backup.bin, "restart", "--run-dir", lab.RunDir))
	},
	func(ctx context.Context, _ *system, holder, _ *node) { // the holder restarts
		must(holder.host.Run(ctx, holder.bin, "restart", "--run-dir", lab.RunDir))
		sleep(ctx, time.Second) // the documented exception
	},
	func(_ context.Context, y *system, _, _ *node) { // all nodes reload
		for _, n := range y.nodes {
			check(n.proc.Signal(syscall.SIGHUP))
		}
	},
}

// eventClusters is how many independent clusters afterEvents runs at the same time. Each mostly waits.
const eventClusters = 4

// eventResults collects the failovers of all clusters of afterEvents.
type eventResults struct {
	sync.Mutex
	row         *series
	want, begun int // samples
	secondMoves int
}

// begin reports whether another sample is needed, and counts it as begun. Samples that were thrown
// away are taken again, up to as many as are wanted.
func (e *eventResults) begin() bool {
	e.Lock()
	defer e.Unlock()
	if e.begun >= e.want+min(e.row.Thrown, e.want) {
		return false
	}
	e.begun++
	return true
}

// afterEvents measures failovers of the recommended configuration, each shortly after a random
// earlier event. The holder freezes, and in one case of ten its host dies.
func afterEvents(ctx context.Context, b *bench, s setup) {
	results := &eventResults{
		row:  b.row("failover after a random event: the successor is reached after", s, speedQuick, "ms"),
		want: b.times(12, 200, 500),
	}
	atOnce(slices.Repeat([]string{speedQuick}, eventClusters), func(name string) {
		b.with(ctx, name, s, []int{150, 100, 50}, func(y *system) {
			client := y.client(ctx)
			y.settled(ctx)
			y.whole(ctx, y.steady(ctx))
			for results.begin() {
				within(ctx, 2*waitTimeout, func(ctx context.Context) { y.failAfterEvent(ctx, client, results) })
			}
		})
	})
	b.row("failover after a random event: second moves and wrong successors", s, speedQuick, "times").note(float64(results.secondMoves))
}

// add records one failover from holder, which best should have followed.
func (e *eventResults) add(w verdict, r lab.Report, began time.Duration, holder, best *node) {
	e.Lock()
	defer e.Unlock()
	err := lab.Judge(r, anyHolders)
	if _, ok := errors.AsType[*lab.Unusable](err); ok {
		e.row.Thrown++
		return
	}
	check(err)
	if !e.row.window(w) {
		return
	}
	e.row.add(ms(successorReached(r, holder) - began))
	if !slices.Equal(holders(r), []string{holder.host.Name(), best.host.Name()}) {
		e.secondMoves++
	}
}

// failAfterEvent takes one sample.
func (y *system) failAfterEvent(ctx context.Context, client *lab.Host, results *eventResults) {
	holder := y.steady(ctx)
	backups := slices.DeleteFunc(slices.Clone(y.nodes), func(n *node) bool { return n == holder })
	earlierEvents[rand.N(len(earlierEvents))](ctx, y, holder, backups[rand.N(len(backups))])
	p := must(y.lab.Probe(ctx, lab.ProbeOptions{Client: client, VIP: vip(0)}))
	sleep(ctx, 200*time.Millisecond+rand.N(500*time.Millisecond))
	fault, reboots := frozen, rand.N(10) == 0
	if reboots {
		fault = hostDies
	}
	window := watch()
	began := lab.Now()
	end := fault(ctx, y, holder)
	sleep(ctx, lossTime)
	r := must(p.Stop())
	results.add(window(), r, began, holder, backups[0])
	end(ctx)
	if reboots {
		y.whole(ctx, y.steady(ctx)) // the voter has lost its promises
	}
}

// successorReached returns when the client first reached another host than the holder, or the end of
// the report. The outage itself is shorter, because a frozen holder replies until its lease ends.
func successorReached(r lab.Report, holder *node) time.Duration {
	for _, x := range r.Reached {
		if len(x.Hosts) > 0 && !slices.Contains(x.Hosts, holder.host.Name()) {
			return x.From
		}
	}
	return r.To
}

// holders returns the hosts that held the address in turn.
func holders(r lab.Report) (names []string) {
	for _, x := range r.Intervals {
		names = append(names, x.Hosts...)
	}
	return slices.Compact(names)
}
