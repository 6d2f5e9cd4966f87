package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// trio runs all three systems side by side. Each has two nodes of equal priority, which take turns
// as the holder, and a third with a lower one.
func (b *bench) trio(ctx context.Context, s setup, part func([]*system)) {
	b.side(ctx, []string{keepalived, keepmesh, meshed}, s, []int{100, 100, 50}, func(all []*system) {
		for _, y := range all {
			checkf(attempt(func() { y.settled(ctx) }), "%s", y.name)
		}
		part(all)
	})
}

const (
	lateAdvert = "takeover: advert late by"
	termToExit = "TERM to exit"
)

// takeover measures how late the successor's first advert is against its own
// timer after the holder's host has lost its power.
func takeover(ctx context.Context, b *bench, s setup) {
	b.trio(ctx, s, func(all []*system) { rounds(ctx, all, b.times(6, 20, 60), lateAdvert, (*system).loseHolder) })
}

// rounds lets the systems take turns until each has its samples, or has used one and a half times
// as many attempts.
func rounds(ctx context.Context, all []*system, want int, measure string, one func(*system, context.Context)) {
	done := func(y *system) bool { return len(y.row(measure, "ms").Samples) >= want }
	for n := 0; n < want+want/2+2; n++ {
		for i := range all {
			if y := all[(i+n)%len(all)]; !done(y) {
				err := attempt(func() { within(ctx, waitTimeout, func(ctx context.Context) { one(y, ctx) }) })
				checkf(err, "%s, round %d", y.name, n+1)
			}
		}
	}
}

// holder returns the node that advertised last.
func (y *system) holder() *node {
	heard := y.tape.heard()
	slices.Reverse(heard)
	n := y.node(find(heard, func(a advert) bool { return a.priority != 0 }).host)
	if n == nil {
		check(errors.New("nobody advertises"))
	}
	return n
}

// steady waits until the holder has advertised a few times undisturbed.
func (y *system) steady(ctx context.Context) *node {
	from := lab.Now()
	var host string
	err := y.tape.await(ctx, func(all []advert) bool {
		hosts, count := map[string]int{}, 0
		for _, a := range all {
			if a.at >= from {
				hosts[a.host]++
				count++
				host = a.host
			}
		}
		if len(hosts) > 1 {
			from = lab.Now()
			return false
		}
		return count >= 2
	})
	checkf(err, "waiting for one holder")
	return y.node(host)
}

// anyPhase waits for a holder, and for a part of its advert interval.
func (y *system) anyPhase(ctx context.Context) *node {
	y.steady(ctx)
	sleep(ctx, rand.N(y.setup.interval))
	holder := y.holder()
	y.tape.keepFrom(lab.Now() - 2*y.setup.interval)
	return holder
}

// successor waits for the first advert of another node since the given time.
func (y *system) successor(ctx context.Context, of *node, since time.Duration) (after advert) {
	err := y.tape.await(ctx, func(all []advert) bool {
		after = find(all, func(a advert) bool { return a.at >= since && a.host != of.host.Name() && a.priority != 0 })
		return after.host != ""
	})
	checkf(err, "waiting for the successor of %s", of.host.Name())
	return after
}

// loseHolder powers the holder's host off, measures the takeover, and brings the host back as a
// backup.
func (y *system) loseHolder(ctx context.Context) {
	y.awaitDefaultFence(ctx)
	old := y.anyPhase(ctx)
	end := watch()
	killed := lab.Now()
	check(old.host.Kill())
	after := y.successor(ctx, old, killed)
	sleep(ctx, 20*time.Millisecond)
	v := end()
	heard := y.tape.heard()
	slices.Reverse(heard)
	before := find(heard, func(a advert) bool { return a.host == old.host.Name() && a.priority != 0 })
	late := y.row(lateAdvert, "ms")
	if late.window(v) && before.host != "" {
		late.add(ms(after.at - before.at - y.setup.down(y.node(after.host).priority)))
		if at, ok := y.tape.announced()[vip(0)]; ok {
			y.row("takeover: advert to ARP", "ms").take(v, ms(at-after.at))
		}
	}
	late.SnifferMS = max(late.SnifferMS, ms(y.tape.lateness()))
	check(old.host.Boot(ctx))
	y.ready(ctx, old)
}

// term measures SIGTERM: the time until every process has exited, the time until the resignation is
// on the wire, and the successor's lateness relative to Skew_Time.
func term(ctx context.Context, b *bench, s setup) {
	b.trio(ctx, s, func(all []*system) { rounds(ctx, all, b.times(4, 10, 20), termToExit, (*system).terminate) })
}

func (y *system) terminate(ctx context.Context) {
	y.awaitDefaultFence(ctx)
	old := y.anyPhase(ctx)
	end := watch()
	asked, ended := old.terminate(ctx)
	after := y.successor(ctx, old, asked)
	v := end()
	resignation := find(y.tape.heard(), func(a advert) bool { return a.at >= asked && a.host == old.host.Name() && a.priority == 0 })
	y.row(termToExit, "ms").take(v, ms(ended-asked))
	y.row("TERM to priority 0", "ms").take(v, ms(resignation.at-asked))
	y.row("TERM to successor's advert", "ms").take(v, ms(after.at-asked))
	if y.name != meshed { // with a mesh, the successor does not wait for Skew_Time
		skew := y.setup.skew(y.node(after.host).priority)
		y.row("priority 0: successor late by", "ms").take(v, ms(after.at-resignation.at-skew))
	}
	must(old.proc.Wait(ctx))
	y.ready(ctx, old)
}
