package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// The meshes that are compared under the policy quorum, by their failover_speed.
const (
	speedVRRP  = "keepmesh, vrrp"
	speedQuick = "keepmesh, quick"
)

// losses are faults that cause an outage for the holder's clients.
var losses = []trouble{
	{name: "host dies", begin: hostDies},
	{name: "switch port dies", begin: deadPort},
	{name: "switch port dies, the mesh has its own network", apart: true, begin: deadPort},
	{name: "link goes down", begin: lostLink},
	{name: "link goes down, the mesh has its own network", apart: true, begin: lostLink},
	{name: "vrrp process dies", begin: func(ctx context.Context, y *system, n *node) healing {
		file := lab.RunDir + "/vrrp.pid"
		if y.isKeepalived() {
			file = "/run/vrrp.pid"
		}
		must(n.host.Run(ctx, "sh", "-c", "kill -9 $(cat "+file+")"))
		return nil
	}},
	{name: "daemon is frozen", begin: frozen},
	{name: "orderly stop", begin: func(_ context.Context, y *system, n *node) healing {
		check(n.proc.Signal(syscall.SIGTERM))
		return func(ctx context.Context) {
			must(n.proc.Wait(ctx))
			y.ready(ctx, n)
		}
	}},
	{name: "the mesh is away for 1 s", apart: true, begin: func(ctx context.Context, y *system, _ *node) healing {
		for _, n := range y.nodes {
			f := must(n.host.Blackhole(ctx, "eth1"))
			defer func() { check(f.Undo()) }()
		}
		sleep(ctx, time.Second)
		return nil
	}},
}

func hostDies(_ context.Context, y *system, n *node) healing {
	check(n.host.Kill())
	return func(ctx context.Context) {
		check(n.host.Boot(ctx))
		y.ready(ctx, n)
	}
}

// lossTime is how long the client is watched: longer than VRRP needs to replace a holder.
const lossTime = 4500 * time.Millisecond

// outages measures how long a client reaches nobody, for each loss of a holder. The systems run at
// the same time, since timers and not the CPU determine the result.
func outages(ctx context.Context, b *bench, s setup) {
	for _, l := range losses {
		if b.fault.MatchString(l.name) {
			s.apart = l.apart
			b.part(l.name, func() {
				atOnce([]string{keepalived, tuned, meshed, speedVRRP, speedQuick}, func(name string) { b.failHolders(ctx, name, s, l) })
			})
			b.progress("%s", l.name)
		}
	}
}

// failHolders makes the holders of one system fail in turn.
func (b *bench) failHolders(ctx context.Context, name string, s setup, l trouble) {
	b.with(ctx, name, s, []int{100, 100, 50}, func(y *system) {
		client := y.client(ctx)
		y.settled(ctx)
		row, want := y.row(l.name+": client reaches nobody", "ms"), b.times(4, 20, 40)
		for n := 0; len(row.Samples) < want && n < 2*want; n++ {
			within(ctx, 2*waitTimeout, func(ctx context.Context) { y.loses(ctx, l, client, row) })
		}
	})
}

// loses takes one sample. It does not count if the prober itself was late.
func (y *system) loses(ctx context.Context, l trouble, client *lab.Host, row *series) {
	holder := y.steady(ctx)
	y.whole(ctx, holder)
	p := must(y.lab.Probe(ctx, lab.ProbeOptions{Client: client, VIP: vip(0)}))
	sleep(ctx, 200*time.Millisecond+rand.N(y.setup.interval))
	window := watch()
	end := l.begin(ctx, y, holder)
	sleep(ctx, lossTime)
	r := must(p.Stop())
	counts := row.window(window())
	var unusable *lab.Unusable
	if err := lab.Judge(r, anyHolders); errors.As(err, &unusable) {
		row.Thrown++
	} else if check(err); counts {
		row.add(ms(r.LongestOutage))
	}
	if end != nil {
		end(ctx)
	}
}

// previousPromise is for how many intervals voters keep the promises they made before the leases
// became short.
const previousPromise = 3

const clientAddress = "10.77.0.200"

// client adds a host with a route to the address.
func (y *system) client(ctx context.Context) *lab.Host {
	client := y.beside(ctx, "client", clientAddress)
	must(client.Run(ctx, "ip", "route", "add", vip(0).String()+"/32", "dev", "eth0"))
	return client
}

// beside adds a host without a daemon.
func (y *system) beside(ctx context.Context, name, addr string) *lab.Host {
	return must(y.lab.Host(ctx, name, lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Switch: "lan0", Addr: netip.MustParsePrefix(addr + "/24")}}}))
}

// whole waits until every node votes again and the holder has its shortest failover time.
func (y *system) whole(ctx context.Context, holder *node) {
	if y.speed() == "" {
		y.awaitDefaultFence(ctx)
		return
	}
	short, seen := time.Duration(0), "it has not reported itself as the holder"
	until(ctx, y.statusPause(), func() (bool, string) {
		s, err := holder.status(ctx)
		if err == nil && len(s.Instances) > 0 && s.Instances[0].Owner == holder.host.Name() {
			seen = fmt.Sprintf("%+v", s.Instances[0].Replaced)
			switch x := s.Instances[0].Replaced; {
			case x.WithinMS == 0 || x.Why != "" && x.Why != y.speed():
				short = 0
			case short == 0:
				short = lab.Now()
			case lab.Now()-short > previousPromise*y.setup.interval:
				return true, ""
			}
		}
		return false, fmt.Sprintf("the failover time of %s is too long: %s", holder.host.Name(), seen)
	})
}
