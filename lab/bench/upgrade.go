package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// upgrade measures what a client sees when the daemon of the holder is replaced: keepalived by a
// stop and a start, as its package does, and keepmesh by `keepmesh restart`.
func upgrade(ctx context.Context, b *bench, s setup) {
	atOnce([]string{keepalived, tuned, keepmesh, speedQuick}, func(name string) {
		b.with(ctx, name, s, []int{150, 100, 50}, func(y *system) {
			client := y.client(ctx)
			y.settled(ctx)
			for range y.times(3, 20, 40) {
				within(ctx, 2*waitTimeout, func(ctx context.Context) { y.upgradeHolder(ctx, client) })
			}
		})
	})
}

func (y *system) upgradeHolder(ctx context.Context, client *lab.Host) {
	holder := y.nodes[0]
	holds := func() (bool, string) { return y.steady(ctx) == holder, "the first node does not hold" }
	until(ctx, 0, holds)
	probe := must(y.lab.Probe(ctx, lab.ProbeOptions{Client: client, VIP: vip(0)}))
	sleep(ctx, rand.N(y.setup.interval)) // any phase of the adverts
	from := lab.Now()
	if y.isKeepalived() {
		holder.terminate(ctx)
		must(holder.proc.Wait(ctx))
		y.holds(ctx, holder)
	} else {
		must(holder.host.Run(ctx, holder.bin, "restart", "--run-dir", lab.RunDir))
	}
	took := lab.Now() - from
	sleep(ctx, y.setup.down(holder.priority))
	until(ctx, 0, holds)
	report := must(probe.Stop())

	var lost time.Duration
	for _, outage := range report.Outages {
		lost += outage.Length()
	}
	moves, last := 0, holder.host.Name()
	for _, x := range report.Intervals {
		if len(x.Hosts) == 1 && x.Hosts[0] != last {
			moves, last = moves+1, x.Hosts[0]
		}
	}
	y.row("upgrade of the holder: client reaches nobody for", "ms").note(ms(lost))
	y.row("upgrade of the holder: the address moves", "times").note(float64(moves))
	y.row("upgrade of the holder: the new daemon holds after", "ms").note(ms(took))
}
