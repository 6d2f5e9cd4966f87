package balance

import (
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// addresses watches this host's addresses through netlink.
type addresses struct {
	log     *slog.Logger
	buffer  int // receive buffer in bytes; 0 for the default
	changed func(map[netip.Addr]bool)
	quit    chan struct{}
	once    sync.Once
}

// followRetry is the pause before a broken subscription is renewed.
const followRetry = time.Second

// follow calls changed with all addresses, now and after each change, from its own goroutine.
func follow(log *slog.Logger, buffer int, changed func(map[netip.Addr]bool)) *addresses {
	a := &addresses{log: log, buffer: buffer, changed: changed, quit: make(chan struct{})}
	go a.run()
	return a
}

func (a *addresses) run() {
	for {
		updates := make(chan netlink.AddrUpdate, 64)
		end := make(chan struct{})
		err := netlink.AddrSubscribeWithOptions(updates, end, netlink.AddrSubscribeOptions{
			ReceiveBufferSize: a.buffer, ReceiveBufferForceSize: true,
			ErrorCallback: func(err error) { a.log.Debug("following addresses", "err", err) },
		})
		if err != nil {
			a.log.Error("cannot watch this host's addresses; ha_suspend keeps its last state", "err", err)
		}
		for subscribed := err == nil; subscribed; {
			a.publish()
			select {
			case <-a.quit:
				subscribed = false
			case _, subscribed = <-updates:
				for len(updates) > 0 { // a burst is one change
					<-updates
				}
			}
		}
		close(end)
		select {
		case <-a.quit:
			return
		case <-time.After(followRetry):
		}
	}
}

func (a *addresses) publish() {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		a.log.Warn("cannot list the addresses of this host", "err", err)
		return
	}
	have := make(map[netip.Addr]bool, len(list))
	for i := range list {
		if addr, ok := netip.AddrFromSlice(list[i].IP); ok {
			have[addr.Unmap()] = true
		}
	}
	a.changed(have)
}

// close stops the watcher. It is safe on nil.
func (a *addresses) close() {
	if a != nil {
		a.once.Do(func() { close(a.quit) })
	}
}

// suspendAll applies ha_suspend to every checker, given the active plan and this host's addresses.
func (b *Balancer) suspendAll() {
	if !b.started {
		return
	}
	cfg := &b.plan.made.Config
	if b.local == nil && slices.ContainsFunc(cfg.VirtualServers, func(vs lvs.VirtualServer) bool { return vs.HASuspend }) {
		b.local = follow(b.log, b.plan.setup.Model.Global.ReceiveBuffer("lvs_netlink_monitor"), func(have map[netip.Addr]bool) {
			b.later(func() { b.here = have; b.suspendAll() })
		})
	}
	want := make([]bool, len(cfg.VirtualServers))
	for i := range cfg.VirtualServers {
		vs := &cfg.VirtualServers[i]
		want[i] = vs.HASuspend && !b.isHere(vs)
		b.act(b.planner.Step(time.Now(), lvs.Suspend{VS: vs.ID, On: want[i]}))
	}
	reported := make([]bool, len(want))
	for _, n := range b.plan.checks.Numbers {
		s := &b.slots[n]
		if s.target == nil {
			continue
		}
		st, ok := b.machine.State(n)
		if !ok || st.Suspended == (want[s.owner.vs] || s.elsewhere) {
			continue
		}
		if !reported[s.owner.vs] && !s.elsewhere {
			reported[s.owner.vs] = true
			b.suspended(int(s.owner.vs), want[s.owner.vs])
		}
		b.suspendCheck(n)
	}
}

func (b *Balancer) suspended(vs int, on bool) {
	name := b.plan.made.Virtual[vs].Name
	b.log.Info("ha_suspend", "vs", name, "suspended", on)
	b.opt.Event(phrase.Either(on, reasoncode.ChecksSuspended, reasoncode.ChecksResumed), name, phrase.Either(on, "its checks are suspended, because its address is not on this host", "its checks are running, because its address is on this host"))
}

// isHere reports whether this host has one of a virtual server's addresses.
func (b *Balancer) isHere(vs *lvs.VirtualServer) bool {
	for _, t := range vs.Targets {
		if t.First.IsValid() && b.here[t.First.Unmap()] {
			return true
		}
		if !t.First.IsValid() || !t.Last.IsValid() || t.Last == t.First {
			continue
		}
		for a := range b.here {
			if a.Compare(t.First) >= 0 && a.Compare(t.Last) <= 0 {
				return true
			}
		}
	}
	return false
}
