package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// A shorter failover time is paid for with needless takeovers, so these measures take both in one run.

const (
	tunedFastest = "keepalived, 0.03 s"
	tunedForLoss = "keepalived, 12 x 0.02 s"
	quickPair    = "keepmesh, quick pair"
	speedTenth   = "keepmesh, 0.1"
)

// pairDisturbances leave the holder able to serve, or are over before a takeover could help much.
var pairDisturbances = []trouble{
	{name: "daemon stalls for 1 s", lasts: time.Second, begin: frozen},
	{name: "backup is cut off for 1 s", lasts: time.Second, begin: func(ctx context.Context, y *system, _ *node) healing {
		return deadPort(ctx, y, y.nodes[1])
	}},
	{name: "LAN fails for 1 s", lasts: time.Second, begin: func(ctx context.Context, y *system, _ *node) healing {
		return undone(y.lab.DropAll(ctx))
	}},
	{name: "VRRP is filtered for 5 s", lasts: 5 * time.Second, begin: func(ctx context.Context, y *system, _ *node) healing {
		return undone(y.lab.DropProtocol(ctx, lab.ProtoVRRP))
	}},
	{name: "holder is cut off for 0.5 s", lasts: time.Second / 2, begin: deadPort},
	packetLoss(30),
}

func packetLoss(percent int) trouble {
	return trouble{name: fmt.Sprintf("%d %% loss for 5 s", percent), lasts: 5 * time.Second, begin: func(ctx context.Context, y *system, _ *node) healing {
		return undone(y.lab.LossProtocol(ctx, 0, percent))
	}}
}

// tradeOff is one comparison.
type tradeOff struct {
	systems      []string
	priorities   []int
	fault        trouble
	failovers    int
	disturbances []trouble
}

// pairs compares the settings for two nodes.
func pairs(ctx context.Context, b *bench, s setup) {
	b.compare(ctx, s, &tradeOff{
		systems: []string{keepalived, tuned, tunedForLoss, meshed, quickPair}, priorities: []int{150, 100},
		fault: trouble{name: "host dies", begin: hostDies}, failovers: b.times(2, 10, 40), disturbances: pairDisturbances,
	})
}

// tenth compares failovers of 0.1 s on three nodes. A dead port looks like a dead host to the others,
// and needs no reboot.
func tenth(ctx context.Context, b *bench, s setup) {
	s.noPreempt = true
	b.compare(ctx, s, &tradeOff{
		systems: []string{tunedFastest, speedTenth}, priorities: []int{100, 100, 50},
		fault: trouble{name: "switch port dies", begin: deadPort}, failovers: b.times(20, 200, 400),
		disturbances: []trouble{packetLoss(5), packetLoss(15), packetLoss(30)},
	})
}

// compare measures the CPU at rest, the failover time and the needless takeovers of each system.
func (b *bench) compare(ctx context.Context, s setup, t *tradeOff) {
	b.side(ctx, t.systems, s, t.priorities, func(all []*system) {
		clients, holders := make([]*lab.Host, len(all)), make([]*subject, len(all))
		each := func(part func(n int, y *system)) {
			atOnce(t.systems, func(name string) {
				n := slices.Index(t.systems, name)
				part(n, all[n])
			})
		}
		each(func(n int, y *system) {
			clients[n] = y.client(ctx)
			y.settled(ctx)
			sleep(ctx, calm)
			holders[n] = &subject{system: y, role: "master", pids: y.rested(ctx).pids()}
		})
		panes(ctx, holders, b.times(2, 4, 12))
		each(func(n int, y *system) {
			row := y.row(t.fault.name+": client reaches nobody", "ms")
			for try := 0; len(row.Samples) < t.failovers && try < 2*t.failovers; try++ {
				within(ctx, 2*waitTimeout, func(ctx context.Context) { y.timeFailover(ctx, t.fault, clients[n], row) })
			}
			for _, d := range t.disturbances {
				y.countTakeovers(ctx, d, b.times(1, 5, 20))
			}
		})
	})
}

// rested waits until one node holds, is not about to be preempted, and would be replaced on time.
func (y *system) rested(ctx context.Context) (holder *node) {
	ctx, cancel := context.WithTimeout(ctx, 2*waitTimeout)
	defer cancel()
	until(ctx, 100*time.Millisecond, func() (bool, string) {
		names := must(y.lab.Holders(vip(0)))
		if len(names) != 1 || !y.setup.noPreempt && y.node(names[0]) != y.nodes[0] {
			return false, fmt.Sprintf("the holders of %s are %v", y.name, names)
		}
		holder = y.node(names[0])
		if y.name != quickPair && y.name != recommendedPair && y.speed() == "" {
			return true, ""
		}
		s, err := holder.status(ctx)
		onTime := err == nil && len(s.Instances) > 0 && s.Instances[0].Replaced.WithinMS > 0 && s.Instances[0].Replaced.Why == ""
		return onTime, fmt.Sprintf("the failover time of %s is too long: %+v, %v", y.name, s.Instances, err)
	})
	return holder
}

// timeFailover takes one sample, and ends the fault as soon as another node has taken over.
func (y *system) timeFailover(ctx context.Context, fault trouble, client *lab.Host, row *series) {
	const margin = 200 * time.Millisecond
	y.rested(ctx)
	sleep(ctx, margin+rand.N(time.Second))
	holder := y.rested(ctx)
	p := must(y.lab.Probe(ctx, lab.ProbeOptions{Client: client, VIP: vip(0)}))
	sleep(ctx, margin)
	window, began := watch(), lab.Now()
	y.tape.keepFrom(began)
	end := fault.begin(ctx, y, holder)
	y.successor(ctx, holder, began)
	sleep(ctx, margin)
	r := must(p.Stop())
	var unusable *lab.Unusable
	if err := lab.Judge(r, anyHolders); errors.As(err, &unusable) {
		row.Thrown++
	} else {
		check(err)
		row.take(window(), ms(r.Window(began, r.To).LongestOutage)) // the previous sample may have left a stale ARP entry
	}
	end(ctx)
}

// countTakeovers repeats a disturbance, and counts how often another node than the holder becomes master.
func (y *system) countTakeovers(ctx context.Context, d trouble, times int) {
	total := 0
	for range times {
		holder := y.rested(ctx)
		before := y.takeoversBesides(holder)
		end := d.begin(ctx, y, holder)
		sleep(ctx, d.lasts)
		end(ctx)
		sleep(ctx, 1500*time.Millisecond)
		total += y.takeoversBesides(holder) - before
	}
	y.row(fmt.Sprintf("%s, %d times: takeovers", d.name, times), "count").note(float64(total))
}

// isMaster matches what each daemon logs once for a takeover.
var isMaster = regexp.MustCompile(`Entering MASTER`)

func (y *system) takeoversBesides(holder *node) (count int) {
	for _, n := range y.nodes {
		if n != holder {
			count += len(isMaster.FindAllString(n.proc.Output(), -1))
		}
	}
	return count
}
