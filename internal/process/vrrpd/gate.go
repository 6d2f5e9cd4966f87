package vrrpd

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/gatedeadline"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// gates manages the gate, a program in the kernel that silences a master's addresses shortly before
// its backups would take over from a process that has stopped sending adverts. A frozen or killed
// process cannot remove the addresses itself.
type gates struct {
	log     *slog.Logger
	event   func(code reasoncode.Code, instance, text string)
	send    func(*ipc.Message)
	backoff *repairBackoff

	pendingUpdate                    // set when the addresses or the interfaces change
	gate          *netif.Gate        // nil if there is none
	shared        gateDeadlines      // the gate's deadlines
	addresses     map[netip.Addr]int // the guarded addresses, with the index of their deadline
	portGuards    map[uint16]int     // the guarded probe ports, likewise
	placement

	failed  string // why the gate is missing or incomplete, as reported
	refused string // the same, if the kernel could provide a gate but refuses
	// whole is set if the gate covers every address that needs a lease, and has been attached to
	// all interfaces once. A new interface that is still waiting for it does not count.
	whole      bool
	left       bool                    // the gate outlives the process, to keep leased addresses silent
	faults     []string                // what other programs have done to the gate
	reportedAt map[string]vrrp.Instant // when each fault was last reported
	keeper     gatedeadline.Keeper
	holders    []gatedeadline.Holder // by InstanceID
	ended      sync.WaitGroup        // the removal of the gate at the end
}

// deadlines returns the keeper, connected to the current gate if there is one.
func (g *gates) deadlines() *gatedeadline.Keeper {
	k := &g.keeper
	k.Deadlines = nil
	if g.gate != nil {
		k.Deadlines = &g.shared
	}
	return k
}

// holder returns the keeper's up-to-date view of an instance.
func (g *gates) holder(i *instance) *gatedeadline.Holder {
	for int(i.id) >= len(g.holders) {
		g.holders = append(g.holders, gatedeadline.Holder{ID: vrrp.InstanceID(len(g.holders))})
	}
	h := &g.holders[i.id]
	h.Interval, h.Timeout = i.cfg.AdvertInterval, gatedeadline.Timeout(&i.cfg)
	h.Leases, h.LeaseEnd, h.Holding, h.Stays = i.leases, i.leased, i.holding, i.stays
	return h
}

// Advertised implements speaker.Host. Each advert extends its instance's deadline in the gate.
func (p *process) Advertised(at vrrp.Instant, adverts []*vrrp.SendAdvert) {
	g := &p.gates
	if g.gate == nil {
		return
	}
	k := g.deadlines()
	for _, a := range adverts {
		if a.Priority != 0 {
			k.Advertised(at, g.holder(p.instances[a.Instance]))
		}
	}
	k.Settle()
}

// renewed updates the deadline of an instance after the end of its lease has changed.
func (g *gates) renewed(i *instance) {
	k := g.deadlines()
	k.Renewed(g.holder(i))
	k.Settle()
}

// woke updates all deadlines after the machine was suspended.
func (g *gates) woke(at vrrp.Instant, instances []*instance) {
	if g.gate == nil {
		return
	}
	for _, i := range instances {
		if i != nil {
			g.deadlines().Woke(at, g.holder(i))
		}
	}
}

// shut reports whether the gate still silences a master's addresses after a stall.
func (g *gates) shut(i *instance) bool { return g.keeper.Shut(i.id) }

// reopen opens the gate for the instances that are still master after a stall, and announces their
// addresses.
func (p *process) reopen(now vrrp.Instant) {
	var silent []vrrp.Announce
	for id, opened := p.gates.keeper.Due(now); opened; id, opened = p.gates.keeper.Due(now) {
		if i := p.lookup(id); i != nil && i.holding {
			p.noteSilence(now, i)
			p.gates.deadlines().Reopen(now, p.gates.holder(i))
			silent = append(silent, i.announcement())
		}
	}
	p.announceInRounds(p.withinBurst(silent))
}

// open sets the deadline of an instance that is about to add its addresses. Addresses that were
// already present and silenced are unblocked now, because the first advert may be sent from one.
func (g *gates) open(i *instance) {
	switch {
	case g.gate == nil:
	case i.stays:
		g.deadlines().Reopen(speaker.Now(), g.holder(i))
	case i.leased != 0:
		g.deadlines().Holds(speaker.Now(), g.holder(i))
	}
}

// unguard removes the deadlines of instances that are no longer master.
func (g *gates) unguard(released ...*instance) {
	if g.gate == nil || len(released) == 0 {
		return
	}
	k := g.deadlines()
	for _, i := range released {
		k.Released(g.holder(i))
	}
	k.Settle()
}

// lacks reports whether the gate is missing an address of a leased instance. Such an address could
// keep replying after the lease if this process stalled.
func (g *gates) lacks(i *instance) bool {
	return i.settings.Leases() && slices.ContainsFunc(i.vips, func(a netip.Addr) bool { return g.addresses[a] == 0 })
}

// guarded returns the index of each address's deadline. An address that two instances share has
// none, since either may hold it.
func (g *gates) guarded(instances []*instance) map[netip.Addr]int {
	addresses := map[netip.Addr]int{}
	twice := map[netip.Addr]bool{}
	for _, i := range instances {
		if i == nil || !g.holder(i).Guarded() {
			continue
		}
		for _, a := range i.vips {
			if _, taken := addresses[a]; taken {
				twice[a] = true
			}
			addresses[a] = g.holder(i).Guard()
		}
	}
	maps.DeleteFunc(addresses, func(a netip.Addr, _ int) bool { return twice[a] })
	return addresses
}
