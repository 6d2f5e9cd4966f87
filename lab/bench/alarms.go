package main

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// alarmPolls measures the CPU time that all nodes of a pair spend on one query of the cluster's status.
// The delivery of alarms makes one such query per interval on an idle cluster.
func alarmPolls(interval time.Duration) func(context.Context, *bench, setup) {
	return func(ctx context.Context, b *bench, s setup) {
		b.with(ctx, meshed, s, []int{150, 100}, func(y *system) {
			check(y.tape.pause()) // the sniffer would add load
			y.start(y.nodes...)
			y.nodes[0].knows(ctx, len(y.nodes))
			sleep(ctx, 2*calm)
			pids := append(y.nodes[0].pids(), y.nodes[1].pids()...)
			const queries = 20
			for range b.times(2, 5, 10) {
				used, from := cpu(pids), lab.Now()
				for range queries {
					must(y.nodes[0].api(ctx, "/v1/status"))
					sleep(ctx, 100*time.Millisecond)
				}
				busy := cpu(pids) - used
				used = cpu(pids)
				sleep(ctx, lab.Now()-from)
				query := (busy - (cpu(pids) - used)) / queries
				y.row("both nodes: CPU time of a query", "ms").note(ms(query))
				y.row("both nodes: CPU of the idle queries", "% of a core").note(100 * query.Seconds() / interval.Seconds())
			}
		})
	}
}
