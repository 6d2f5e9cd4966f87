package main

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// many measures a pair of nodes with many instances: startup, the CPU use of master and backup, the
// takeover of all instances, and shutdown. The systems take turns, since one's thousands of adverts
// a second would be load for the others.
func many(ctx context.Context, b *bench, s setup) {
	b.inTurn(ctx, s, b.times(1, 3, 5), []int{150, 100}, func(ctx context.Context, y *system) {
		y.crowded(ctx, 8*time.Second, func() { // the startup work is done by then
			check(y.tape.pause()) // measure without the sniffer's load
			master := &subject{system: y, role: "master", pids: y.nodes[0].pids()}
			panes(ctx, []*subject{master, {system: y, role: "backup", pids: y.nodes[1].pids()}}, b.times(1, 3, 4))
			y.tape.record(ctx, y.lab)
		})
	})
}

// mass measures only the takeover of many instances, with more samples than many.
func mass(ctx context.Context, b *bench, s setup) {
	b.inTurn(ctx, s, b.times(3, 8, 20), []int{150, 100}, func(ctx context.Context, y *system) { y.crowded(ctx, 2*time.Second, func() {}) })
}

// inTurn runs keepalived and keepmesh in turn, each in a new lab, for measures that cannot run side
// by side.
func (b *bench) inTurn(ctx context.Context, s setup, times int, priorities []int, one func(context.Context, *system)) {
	names := []string{keepalived, keepmesh}
	for n := range times * len(names) {
		within(ctx, 3*time.Minute, func(ctx context.Context) {
			b.with(ctx, names[(n+n/len(names))%len(names)], s, priorities, func(y *system) { one(ctx, y) })
		})
	}
}

func (y *system) crowded(ctx context.Context, settling time.Duration, meanwhile func()) {
	master, backup := y.nodes[0], y.nodes[1]
	end := watch()
	late := y.allMaster(ctx, master)
	y.row("start: all MASTER beyond the timer", "ms").take(end(), ms(late))
	y.start(backup)
	sleep(ctx, settling)
	meanwhile()
	y.tape.keepFrom(lab.Now())
	sleep(ctx, 3*y.setup.interval)
	y.loseAll(ctx, master, backup)
	end = watch()
	asked, ended := backup.terminate(ctx)
	y.row("TERM to exit", "ms").take(end(), ms(ended-asked))
}

// allMaster starts a node, waits until all its instances are master, and returns how much later
// than its timer the last one was.
func (y *system) allMaster(ctx context.Context, n *node) (late time.Duration) {
	began := y.holds(ctx, n)
	heard := map[router]time.Duration{}
	for _, a := range y.tape.heard() {
		if _, ok := heard[a.router]; !ok {
			heard[a.router] = a.at
		}
	}
	return slices.Max(slices.Collect(maps.Values(heard))) - began - y.setup.down(n.priority)
}

// loseAll powers the master off, and measures when each address is announced relative to its
// instance's timer.
func (y *system) loseAll(ctx context.Context, master, backup *node) {
	end := watch()
	check(master.host.Kill())
	err := y.tape.await(ctx, func([]advert) bool { return len(y.tape.garps) >= y.setup.count() })
	announced := y.tape.announced()
	checkf(err, "waiting for %d addresses, %d are announced", y.setup.count(), len(announced))
	v := end()
	heard := map[router]time.Duration{}
	for _, a := range y.tape.heard() {
		if a.host == master.host.Name() {
			heard[a.router] = a.at
		}
	}
	var late []float64
	for n := range y.setup.count() {
		late = append(late, ms(announced[vip(n)]-heard[y.setup.on(n)]-y.setup.down(backup.priority)))
	}
	slices.Sort(late)
	y.row("takeover: first VIP announced late by", "ms").take(v, late[0])
	y.row("takeover: median VIP announced late by", "ms").take(v, late[len(late)/2])
	y.row("takeover: last VIP announced late by", "ms").take(v, late[len(late)-1])
}

// change measures a SIGHUP that adds one address to one of many instances: the time until that
// address is announced, and the longest gap between any instance's adverts around it. The systems
// take turns for the same reason as in many, and each run takes all its samples.
func change(ctx context.Context, b *bench, s setup) {
	b.inTurn(ctx, s, b.times(1, 2, 4), []int{150}, func(ctx context.Context, y *system) {
		y.allMaster(ctx, y.nodes[0])
		took := y.row("reload of 1 of many: new VIP announced after", "ms")
		want := len(took.Samples) + b.times(3, 5, 5)
		for k := 0; k < 10 && len(took.Samples) < want; k++ {
			y.changeOne(ctx, y.nodes[0], k, took)
		}
	})
}

// added is the address that the k-th change adds.
func added(k int) netip.Addr { return netip.AddrFrom4([4]byte{10, 101, 0, byte(k + 1)}) }

func (y *system) changeOne(ctx context.Context, n *node, k int, took *series) {
	// Wait until the takeover's second announcement is over and every host has been idle.
	sleep(ctx, 6*time.Second/time.Duration(1+2*min(k, 1)))
	y.setup.extra = map[int]netip.Addr{k * 31 % y.setup.count(): added(k)}
	check(n.host.WriteFile(lab.KeepalivedConf, 0o644, []byte(y.setup.conf(n.priority))))
	y.tape.keepFrom(lab.Now() - 2*y.setup.interval)
	end := watch()
	asked := lab.Now()
	check(n.proc.Signal(syscall.SIGHUP))
	err := y.tape.await(ctx, func([]advert) bool { return y.tape.garps[added(k)] != 0 })
	checkf(err, "waiting for %s", added(k))
	announced := y.tape.announced()[added(k)]
	sleep(ctx, 3*y.setup.interval)
	v := end()
	took.take(v, ms(announced-asked))
	var longest time.Duration
	last := map[router]time.Duration{}
	for _, a := range y.tape.heard() {
		if at, ok := last[a.router]; ok {
			longest = max(longest, a.at-at)
		}
		last[a.router] = a.at
	}
	if len(last) != y.setup.count() {
		check(fmt.Errorf("after the reload %d of %d instances advertise", len(last), y.setup.count()))
	}
	y.row("reload of 1 of many: longest gap over the interval", "ms").take(v, ms(longest-y.setup.interval))
}
