package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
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

// afterEvents measures failovers of the recommended configuration, each shortly after a random
// earlier event. The holder freezes, and in one case of ten its host dies.
func afterEvents(ctx context.Context, b *bench, s setup) {
	b.with(ctx, speedQuick, s, []int{150, 100, 50}, func(y *system) {
		client := y.client(ctx)
		y.settled(ctx)
		y.whole(ctx, y.steady(ctx))
		row, want := y.row("failover after a random event: the successor is reached after", "ms"), b.times(10, 200, 500)
		secondMoves := 0
		for n := 0; len(row.Samples) < want && n < 2*want; n++ {
			within(ctx, 2*waitTimeout, func(ctx context.Context) {
				if y.failAfterEvent(ctx, client, row) {
					secondMoves++
				}
			})
		}
		y.row("failover after a random event: second moves and wrong successors", "times").note(float64(secondMoves))
	})
}

// failAfterEvent takes one sample, and reports whether it counts and did not go straight to the best
// backup.
func (y *system) failAfterEvent(ctx context.Context, client *lab.Host, row *series) (wrong bool) {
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
	counts := row.window(window())
	var unusable *lab.Unusable
	if err := lab.Judge(r, anyHolders); errors.As(err, &unusable) {
		row.Thrown++
	} else if check(err); counts {
		row.add(ms(successorReached(r, holder) - began))
		wrong = !slices.Equal(holders(r), []string{holder.host.Name(), backups[0].host.Name()})
	}
	end(ctx)
	if reboots {
		y.whole(ctx, y.steady(ctx)) // the voter has lost its promises
	}
	return wrong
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
