package main

import (
	"context"
	"regexp"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// changeover measures how long a single node's address has no holder while its daemon is restarted
// or replaced by the other one, as in a systemd restart or `keepmesh takeover`.
func changeover(ctx context.Context, b *bench, s setup) {
	row := func(system string) *series { return b.row("stop and start: nobody holds", s, system, "ms") }
	b.with(ctx, keepmesh, s, []int{100}, func(y *system) {
		y.name = keepalived
		y.settled(ctx)
		want := b.times(3, 10, 20)
		for n := 0; n < want+want/2+2 && len(row("and back").Samples) < want; n++ {
			for _, step := range []struct {
				to  string
				row *series
			}{{keepalived, row(keepalived)}, {keepmesh, row("to " + keepmesh)}, {keepalived, row("and back")}} {
				checkf(attempt(func() { y.change(ctx, step.to, step.row) }), "to %s, round %d", step.to, n+1)
			}
		}
	})
}

// precede does what `keepmesh takeover` does before it stops keepalived.
const precede = "pid=$(cat /run/keepalived.pid) && echo $pid $(cut -d' ' -f22 /proc/$pid/stat) >/run/keepmesh.after"

var waits = regexp.MustCompile("waiting for the previous daemon to exit")

// change stops the first node's daemon and starts another one there.
func (y *system) change(ctx context.Context, to string, gap *series) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	n := y.nodes[0]
	from, old := y.name, n.proc
	y.name = to
	early := from == keepalived && to != keepalived
	if early {
		must(n.host.Run(ctx, "sh", "-c", precede))
		y.start(n)
		must(n.proc.WaitOutput(ctx, waits))
	}
	y.handed(ctx, n, gap, func() {
		must(old.Stop(ctx))
		if from != keepalived {
			// As the unit does.
			must(n.host.Run(ctx, n.bin, "purge", "-f", lab.KeepalivedConf, "--run-dir", lab.RunDir))
		}
		if !early {
			y.start(n)
		}
	})
}

// unheld returns how long there was no holder: from a node's resignation to the next advert of
// another node or, on a single node, of its next daemon.
func (y *system) unheld(ctx context.Context, from *node) time.Duration {
	name := from.host.Name()
	var resignation, after advert
	err := y.tape.await(ctx, func(all []advert) bool {
		resignation = find(all, func(a advert) bool { return a.host == name && a.priority == 0 })
		after = find(all, func(a advert) bool {
			return resignation.host != "" && a.at >= resignation.at && a.priority != 0 && (a.host != name || len(y.nodes) == 1)
		})
		return after.host != ""
	})
	checkf(err, "waiting for the successor of %s; its output ends with %q", name, tail(from.proc.Output()))
	return after.at - resignation.at
}

// moves measures how long an address has no holder during `keepmesh failover`, and for comparison
// during a clean stop. The time runs from the holder's resignation to its successor's first advert.
func moves(ctx context.Context, b *bench, s setup) {
	b.with(ctx, meshed, s, []int{150, 100, 50}, func(y *system) {
		y.settled(ctx)
		first, second, third := y.nodes[0], y.nodes[1], y.nodes[2]
		move := func(from, to *node) {
			y.handed(ctx, from, y.gap("failover"), func() { third.cli(ctx, "failover", "VI_1", "--to", to.host.Name()) })
		}
		want := b.times(4, 10, 20)
		for n := 0; n < want+want/2+2 && len(y.gap("SIGTERM").Samples) < want; n++ {
			move(first, second)
			move(second, first)
			y.handed(ctx, first, y.gap("SIGTERM"), func() { check(first.proc.Signal(syscall.SIGTERM)) })
			must(first.proc.Stop(ctx))
			y.holds(ctx, first)
			y.hearsMesh(ctx, second)
		}
	})
}

func (y *system) gap(way string) *series { return y.row(way+": nobody holds", "ms") }

// handed samples the gap that starts with a holder's resignation.
func (y *system) handed(ctx context.Context, from *node, gap *series, how func()) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	y.tape.keepFrom(lab.Now())
	end := watch()
	how()
	nobody := y.unheld(ctx, from)
	gap.take(end(), ms(nobody))
}
