package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// poolDelay is the preempt_delay of the measured pools.
const poolDelay = 5 * time.Second

// pooled measures a pool on the given number of nodes under quorum, and then the same instances
// with fixed priorities that rotate over the nodes. With -quick the cluster is a fifth of the size.
func pooled(name string, nodes int) func(context.Context, *bench, setup) {
	return func(ctx context.Context, b *bench, s setup) {
		count := nodes
		if b.scale == 0 && nodes > 3 {
			count, s.instances = max(nodes/5, 4), s.instances/5
		}
		ranks := make([]int, count) // setup.conf takes a node's rank in place of its priority
		for n := range ranks {
			ranks[n] = n
		}
		s.rotate = count
		for _, spread := range []bool{true, false} {
			s.spread = spread
			within(ctx, 15*time.Minute, func(ctx context.Context) {
				b.with(ctx, name, s, ranks, func(y *system) { y.measurePool(ctx) })
			})
		}
	}
}

// placement returns the lines of instance n that decide which node holds it.
func (s setup) placement(n, priority int) string {
	switch {
	case s.spread:
		return fmt.Sprintf("spread\n preempt_delay %g", poolDelay.Seconds())
	case s.noPreempt:
		return fmt.Sprint("nopreempt\n priority ", priority)
	case s.rotate > 0:
		priority = 250 - (priority+s.rotate-n%s.rotate)%s.rotate
	}
	return fmt.Sprint("priority ", priority)
}

func (y *system) poolRow(measure, unit string) *series {
	name := "fixed priorities"
	if y.setup.spread {
		name = "spread"
	}
	return y.bench.row("pool: "+measure, fmt.Sprintf("%d nodes, %s, %s", len(y.nodes), y.setup, y.speed()), name, unit)
}

func (y *system) measurePool(ctx context.Context) {
	check(y.tape.pause()) // the sniffer would add load
	client := y.client(ctx)
	must(client.Run(ctx, "ip", "route", "add", "10.100.0.0/16", "dev", "eth0"))
	from := y.startPool(ctx)
	y.awaitEven(ctx, y.nodes)
	y.poolRow("even after the last start in", "s").note((lab.Now() - from).Seconds())
	y.progress("the addresses are spread evenly")

	y.calm(ctx)
	sleep(ctx, time.Duration(y.times(0, 1, 1))*max(0, from+newTime-lab.Now()))
	for range y.times(1, 3, 6) {
		y.poolAtRest(ctx, time.Duration(y.times(5, 20, 30))*time.Second)
	}
	if !y.setup.spread {
		return // fixed priorities are only the baseline for the cost at rest
	}
	// The last nodes are the least likely to vote, and the first one is queried.
	for n := range y.times(1, 3, 6) {
		y.loseAndReturn(ctx, client, y.nodes[len(y.nodes)-1-n%(len(y.nodes)-1)])
	}
}

// A large pool grows by poolGrowth nodes at a time, because one machine cannot run the startups of
// all at once.
const poolGrowth = 2

// startPool starts all nodes, and returns when it started the last ones.
func (y *system) startPool(ctx context.Context) time.Duration {
	started := min(len(y.nodes), sharedBinary)
	y.start(y.nodes[:started]...)
	for next := range slices.Chunk(y.nodes[started:], poolGrowth) {
		if y.setup.spread {
			y.awaitEven(ctx, y.nodes[:started])
		} else {
			sleep(ctx, calm/2)
		}
		y.progress("%d nodes are running", started)
		y.start(next...)
		started += len(next)
	}
	return lab.Now()
}

// heldBy returns the addresses of the setup that are in a node's kernel.
func (y *system) heldBy(n *node) (out []netip.Addr) {
	first, last := vip(0), vip(y.setup.count()-1)
	for _, a := range must(n.host.Addresses("")) {
		if ip := a.Prefix.Addr(); ip.Compare(first) >= 0 && ip.Compare(last) <= 0 {
			out = append(out, ip)
		}
	}
	return out
}

// loads returns how many addresses each node has, and the sum. It does not query the daemons.
func (y *system) loads(nodes []*node) (loads []int, sum int) {
	for _, n := range nodes {
		held := len(y.heldBy(n))
		loads, sum = append(loads, held), sum+held
	}
	return loads, sum
}

func (y *system) awaitEven(ctx context.Context, nodes []*node) {
	until(ctx, time.Duration(len(nodes))*20*time.Millisecond, func() (bool, string) {
		loads, sum := y.loads(nodes)
		return sum == y.setup.count() && slices.Max(loads)-slices.Min(loads) <= 1, fmt.Sprint("the loads are ", loads)
	})
}

func (y *system) poolAtRest(ctx context.Context, window time.Duration) {
	var pids []int
	for _, n := range y.nodes {
		pids = append(pids, n.pids()...)
	}
	used, bytes, from := cpu(pids), y.traffic(), lab.Now()
	sleep(ctx, window)
	nodeSeconds := (lab.Now() - from).Seconds() * float64(len(y.nodes))
	used, bytes = cpu(pids)-used, y.traffic()-bytes
	y.poolRow("CPU of a node at rest", "% of a core").note(100 * used.Seconds() / nodeSeconds)
	y.poolRow("sent and received by a node at rest", "kB/s").note(float64(bytes) / 1000 / nodeSeconds)
}

// awaitQuick waits until a node's addresses would be replaced by a short lease.
func (y *system) awaitQuick(ctx context.Context, holder *node) {
	until(ctx, time.Second, func() (bool, string) {
		s, err := y.nodes[0].status(ctx)
		quick := err == nil
		for _, i := range s.Instances {
			quick = quick && (i.Owner != holder.host.Name() || i.Replaced.WithinMS > 0 && i.Replaced.WithinMS < 1000)
		}
		return quick, fmt.Sprintf("%s has long leases: %v", holder.host.Name(), err)
	})
}

// Every node receives every ARP probe, so the probes of a pool are fewer than those of one address.
const (
	maxPoolProbes     = 4 // addresses
	poolProbeInterval = 10 * time.Millisecond
)

// loseAndReturn powers a node off, and then starts it again.
func (y *system) loseAndReturn(ctx context.Context, client *lab.Host, victim *node) {
	sleep(ctx, calm) // the heirs are named, and earlier leases have ended
	if y.name == speedQuick {
		y.awaitQuick(ctx, victim)
	}
	held := y.heldBy(victim)
	var probes []*lab.Prober
	for n := range min(len(held), maxPoolProbes) {
		at := n * (len(held) - 1) / max(min(len(held), maxPoolProbes)-1, 1) // from the first to the last
		probes = append(probes, must(y.lab.Probe(ctx, lab.ProbeOptions{Client: client, VIP: held[at], Interval: poolProbeInterval})))
	}
	sleep(ctx, time.Second)
	check(victim.host.Kill())
	others := slices.DeleteFunc(slices.Clone(y.nodes), func(n *node) bool { return n == victim })
	var loads []int
	until(ctx, time.Second, func() (bool, string) {
		var sum int
		loads, sum = y.loads(others)
		return sum == y.setup.count(), fmt.Sprint("the loads are ", loads)
	})
	sleep(ctx, time.Second)
	var longest time.Duration
	for _, p := range probes {
		r := must(p.Stop())
		if r.Lost > 0 {
			check(fmt.Errorf("the prober could not measure the outage: %s", r))
		}
		longest = max(longest, r.LongestOutage)
	}
	y.progress("%s has died, and clients waited for up to %s", victim.host.Name(), longest)
	// So many daemons always lose some time to the hypervisor, which can only lengthen the outage.
	y.poolRow("a node dies: longest client outage", "ms").note(ms(longest))
	y.poolRow("a node dies: fullest less emptiest node", "addresses").note(float64(slices.Max(loads) - slices.Min(loads)))

	check(victim.host.Boot(ctx))
	from := lab.Now()
	y.start(victim)
	y.awaitEven(ctx, y.nodes)
	y.poolRow(fmt.Sprintf("it returns: even after (spread has preempt_delay %g)", poolDelay.Seconds()), "s").note((lab.Now() - from).Seconds())
}
