package main

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// pane is the length of one CPU measurement window. It is short, so that stolen time spoils one
// window and not the whole measurement.
const pane = 5 * time.Second

// idle measures the CPU time and the wake-ups of idle nodes, summed over each node's processes. The
// systems run side by side in the same windows.
func idle(ctx context.Context, b *bench, s setup) {
	b.trio(ctx, s, func(all []*system) {
		var list []*subject
		for _, y := range all {
			y.steady(ctx) // gossip, Raft and the first dumps are over by then
			holder := y.holder()
			for _, n := range y.nodes[:2] {
				role := "backup"
				if n == holder {
					role = "master"
				}
				list = append(list, &subject{system: y, role: role, pids: n.pids()})
			}
		}
		sleep(ctx, 3*time.Second)
		panes(ctx, list, b.times(2, 6, 12))
	})
}

// subject is a node in one of its roles.
type subject struct {
	*system
	role string
	pids []int

	cpuBefore  time.Duration
	wakeBefore int
}

func (u *subject) row(what, unit string) *series { return u.system.row("idle "+u.role+": "+what, unit) }

func (u *subject) cpu() *series { return u.row("CPU", "% of a core") }

// panes measures all subjects in the same windows until each has the given number of new samples.
func panes(ctx context.Context, list []*subject, more int) {
	want := len(list[0].cpu().Samples) + more
	for n := 0; n < 2*want && len(list[0].cpu().Samples) < want; n++ {
		end := watch()
		from := lab.Now()
		for _, u := range list {
			u.cpuBefore, u.wakeBefore = cpu(u.pids), wakes(u.pids)
		}
		sleep(ctx, pane)
		span := lab.Now() - from
		v := end()
		for _, u := range list {
			u.cpu().take(v, 100*float64(cpu(u.pids)-u.cpuBefore)/float64(span))
		}
		for _, u := range list {
			u.row("wake-ups", "1/s").take(v, float64(wakes(u.pids)-u.wakeBefore)/span.Seconds())
		}
	}
}

// calm is how long it takes to settle after a start or a takeover.
const calm = 10 * time.Second

// renewing measures the cost of leases on otherwise idle nodes. Clusters of three nodes run side by
// side in the same windows: without leases, with the defaults, and with failover_speed vrrp and quick.
func renewing(ctx context.Context, b *bench, s setup) {
	b.side(ctx, []string{unfenced, meshed, speedVRRP, speedQuick}, s, []int{150, 100, 50}, func(all []*system) {
		var list []*subject
		for _, y := range all {
			checkf(attempt(func() { y.renews(ctx) }), "%s", y.name)
			list = append(list, &subject{system: y, role: "master", pids: y.nodes[0].pids()}, &subject{system: y, role: "backup", pids: y.nodes[1].pids()})
			b.progress("%s: all are held", y.name)
		}
		sleep(ctx, calm)
		from, before := lab.Now(), make([]float64, len(all))
		for n, y := range all {
			before[n] = float64(y.traffic())
		}
		panes(ctx, list, b.times(4, 12, 24))
		span := (lab.Now() - from).Seconds()
		for n, y := range all {
			y.row("idle: sent and received by a node", "kB/s").note((float64(y.traffic()) - before[n]) / 1000 / span / float64(len(y.nodes)))
		}
	})
}

// renews waits until the first node holds all instances, with the shortest leases it will get.
func (y *system) renews(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*waitTimeout)
	defer cancel()
	y.holds(ctx, y.nodes...)
	check(y.tape.pause()) // the sniffer would add load
	y.whole(ctx, y.nodes[0])
}
