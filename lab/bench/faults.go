package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// trouble is a fault of a holder.
type trouble struct {
	name  string
	lasts time.Duration
	after time.Duration // how long it is observed afterwards
	apart bool          // the mesh has a network of its own
	// begin injects the fault. It returns a function that undoes it, or nil if there is none.
	begin func(ctx context.Context, y *system, holder *node) healing
}

type healing func(context.Context)

// troubles are faults of the first of three nodes.
var troubles = []trouble{
	{name: "SIGTERM", after: 5 * time.Second, begin: func(_ context.Context, _ *system, n *node) healing {
		check(n.proc.Signal(syscall.SIGTERM))
		return nil
	}},
	{name: "power lost", after: 6 * time.Second, begin: func(_ context.Context, _ *system, n *node) healing {
		check(n.host.Kill())
		return nil
	}},
	{name: "SIGKILL to all processes", after: 10 * time.Second, begin: func(ctx context.Context, _ *system, n *node) healing {
		check(n.proc.Crash(ctx))
		return nil
	}},
	{name: "SIGSTOP for 10 s", lasts: 10 * time.Second, after: 6 * time.Second, begin: frozen},
	{name: "protocol 112 blocked for 10 s", lasts: 10 * time.Second, after: 6 * time.Second, begin: func(ctx context.Context, y *system, _ *node) healing {
		return undone(y.lab.DropProtocol(ctx, lab.ProtoVRRP))
	}},
	{name: "its adverts lost for 10 s", lasts: 10 * time.Second, after: 6 * time.Second, begin: func(ctx context.Context, y *system, n *node) healing {
		return undone(y.lab.DropProtocol(ctx, lab.ProtoVRRP, lab.Path{From: n.host.Name()}))
	}},
	{name: "30 % of adverts lost for 15 s", lasts: 15 * time.Second, after: 6 * time.Second, begin: func(ctx context.Context, y *system, _ *node) healing {
		return undone(y.lab.LossProtocol(ctx, lab.ProtoVRRP, 30))
	}},
	{name: "carrier lost for 10 s", lasts: 10 * time.Second, after: 8 * time.Second, begin: lostLink},
	{name: "port blackholed for 10 s", lasts: 10 * time.Second, after: 8 * time.Second, begin: deadPort},
}

func deadPort(ctx context.Context, _ *system, n *node) healing {
	return undone(n.host.Blackhole(ctx, "eth0"))
}

func lostLink(_ context.Context, _ *system, n *node) healing {
	return undone(n.host.CarrierDown("eth0"))
}

func frozen(ctx context.Context, _ *system, n *node) healing {
	tree := must(n.proc.Tree())
	check(n.host.Freeze(ctx, tree...))
	return func(ctx context.Context) { check(n.host.Thaw(ctx, tree...)) }
}

func undone(f *lab.Fault, err error) healing {
	check(err)
	return func(context.Context) { check(f.Undo()) }
}

// faults measures, for each fault, the milliseconds with two or more holders and those in which a
// client reached nobody. The systems run at the same time, since nothing here is CPU-bound.
func faults(ctx context.Context, b *bench, s setup) {
	for _, t := range troubles {
		b.part(t.name, func() {
			for range b.times(1, 2, 5) {
				atOnce([]string{keepalived, keepmesh, unfenced, meshed}, func(name string) {
					r := b.troubled(ctx, name, s, t, nil)
					b.row(t.name+": two holders", s, name, "ms").add(float64(r.DualMS))
					b.row(t.name+": client reaches nobody", s, name, "ms").add(unreached(r))
				})
			}
		})
	}
}

// unreached returns for how many milliseconds a client reached nobody.
func unreached(r lab.Report) float64 {
	sum := time.Duration(0)
	for _, i := range r.Outages {
		sum += i.Length()
	}
	return ms(sum)
}

// anyHolders accepts any result, so that Judge checks only the prober.
var anyHolders = lab.Bounds{MaxDualMS: 1 << 30, MaxNoneMS: -1}

// between sets up something on the client's path to the address, which lasts until end is called.
type between func(ctx context.Context, y *system, client *lab.Host) (end func())

// troubled injects a fault into a new system, and retries if the prober itself was late.
func (b *bench) troubled(ctx context.Context, name string, s setup, t trouble, way between) (r lab.Report) {
	check(lab.Repeat(3, log.Printf, func() error {
		return attempt(func() {
			within(ctx, 2*time.Minute, func(ctx context.Context) {
				b.with(ctx, name, s, []int{150, 100, 50}, func(y *system) { r = y.observeFault(ctx, t, way) })
			})
			check(lab.Judge(r, anyHolders))
		})
	}))
	return r
}

// observeFault observes a fault from a client. If way is nil, the client uses the LAN directly.
func (y *system) observeFault(ctx context.Context, t trouble, way between) lab.Report {
	client := y.client(ctx)
	y.settled(ctx)
	sleep(ctx, 2*time.Second)
	if way != nil {
		defer way(ctx, y, client)()
	}
	p := must(y.lab.Probe(ctx, lab.ProbeOptions{Client: client, VIP: vip(0)}))
	end := t.begin(ctx, y, y.nodes[0])
	sleep(ctx, t.lasts)
	if end != nil {
		end(ctx)
	}
	sleep(ctx, t.after)
	return must(p.Stop())
}

// balancers maps the names in the table to the example scripts with the probe settings.
var balancers = map[string]string{
	"Azure":  "deploy/examples/load-balancer/azure.sh",
	"Google": "deploy/examples/load-balancer/google.sh",
}

// balanced measures, for each fault, how long a client behind a load balancer reaches nobody. The
// client is routed to where the balancer's probes last found the holder.
func balanced(ctx context.Context, b *bench, s setup) {
	for _, t := range troubles {
		if !b.fault.MatchString(t.name) {
			continue
		}
		b.part(t.name, func() {
			atOnce(slices.Collect(maps.Keys(balancers)), func(name string) {
				p := must(lab.ReadProbing(balancers[name]))
				for range b.times(1, 3, 5) {
					r := b.troubledBehind(ctx, s, t, p)
					b.row(t.name+": client reaches nobody", fmt.Sprintf("%s, probes of %s", s, name), meshed, "ms").add(unreached(r))
				}
			})
		})
	}
}

func (b *bench) troubledBehind(ctx context.Context, s setup, t trouble, p lab.Probing) lab.Report {
	s.probed = p.Port
	t.after += time.Duration(2*p.Counts+1) * p.Interval // until the balancer has noticed every change
	return b.troubled(ctx, meshed, s, t, func(ctx context.Context, y *system, client *lab.Host) (end func()) {
		var nodes []netip.Addr
		for _, n := range y.nodes {
			nodes = append(nodes, netip.MustParseAddr(n.addr))
		}
		x := must(client.Balance(ctx, p, vip(0), nodes...))
		sleep(ctx, time.Duration(p.Counts+1)*p.Interval)
		return x.Close
	})
}
