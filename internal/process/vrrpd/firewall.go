package vrrpd

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// firewall manages the nftables tables. They drop the packets that no_accept forbids, and the
// multicast reports of virtual interfaces.
type firewall struct {
	log     *slog.Logger
	event   func(code reasoncode.Code, instance, text string)
	kernel  *kernelCalls
	backoff *repairBackoff

	tables    *netif.Firewall // nil until a table is needed, or a stale one could exist
	names     netif.Tables
	needed    bool         // the configuration needs a table
	lastError string       // the last error that was reported; empty once a call has succeeded
	failure   string       // the latest error since the tables were last set or repaired
	checkAt   vrrp.Instant // when the tables are checked next; 0 for never
}

const (
	// tableCheckInterval is how often the tables are compared with the kernel's.
	tableCheckInterval = time.Second
	// staleCheckInterval replaces it when no table is needed, and only a stale copy could do harm.
	staleCheckInterval = 10 * time.Second
)

// do makes a call that waits for nftables' transaction lock, and reports its error.
func (f *firewall) do(call func(*netif.Firewall) error) {
	var err error
	tables := f.tables
	f.kernel.do(func(*netif.Kernel, *netif.Sysctls) { err = call(tables) })
	f.check(err)
}

// open opens the socket to nftables, which may load kernel modules.
func (f *firewall) open(names netif.Tables) (err error) {
	var tables *netif.Firewall
	f.kernel.do(func(*netif.Kernel, *netif.Sysctls) { tables, err = netif.NewFirewall(names) })
	f.tables, f.names = tables, names
	return err
}

// update makes the tables match the configuration and the virtual interfaces. Most configurations
// need none, and the socket is opened only when one does.
func (f *firewall) update(cfg *settings.VRRP, made *virtuals, instances []*instance) {
	f.failure = ""
	var guard4, guard6 bool
	for _, set := range cfg.Instances {
		if !set.NoAccept {
			continue
		}
		for _, a := range set.Addresses() {
			guard6 = guard6 || a.Prefix.Addr().Is6()
			guard4 = guard4 || a.Prefix.Addr().Is4()
		}
	}
	virtuals := slices.Collect(maps.Values(made.wanted))
	var lent []netif.Address
	for dev, a := range made.lent {
		lent = append(lent, netif.VIP(a, dev))
	}
	if f.tables != nil && f.names != cfg.Firewall {
		f.close() // the tables are renamed, and masters block their addresses again
		for _, i := range instances {
			if i != nil {
				i.blocked = nil
			}
		}
	}
	wasNeeded := f.needed
	f.needed = guard4 || guard6 || len(virtuals) > 0
	if !f.needed && !wasNeeded {
		return
	}
	if f.tables == nil {
		if err := f.open(cfg.Firewall); err != nil {
			f.check(err)
			return
		}
	}
	f.do(func(t *netif.Firewall) error { return t.Set(virtuals, lent, guard4, guard6) })
}

// checkTables repairs the tables after another program has flushed the ruleset or loaded a
// saved one.
func (p *process) checkTables(now vrrp.Instant) {
	f, own := &p.firewall, p.vips
	f.checkAt = now.Add(staleCheckInterval)
	if f.needed {
		f.checkAt = now.Add(tableCheckInterval)
	}
	if len(own) == 0 && !f.needed || f.tables == nil && !netif.NetfilterLoaded() {
		return
	}
	damaged, err := f.damaged(p.cfg.Firewall, own)
	switch {
	case err == nil && damaged: // the repair shows whether an error has ended
	case err == nil, f.needed:
		f.check(err)
	default:
		f.checkAt = 0 // the kernel has no nftables, and would run modprobe for each query
	}
	object := "The nftables table " + f.names.Name
	if !damaged || f.backoff.delays(now, object, func() { p.checkTables(speaker.Now()) }) {
		return
	}
	f.backoff.record(now, object)
	text := "another program changed the nftables table " + f.names.Name + ", restoring it"
	if !f.needed {
		text = "removing a stale copy of the nftables table " + f.names.Name + " that blocks a virtual address"
	}
	f.log.Warn(text)
	f.event(reasoncode.FirewallRestored, "", text)
	f.failure = ""
	f.do(func(t *netif.Firewall) error { return t.Repair(own) })
}

func (f *firewall) damaged(names netif.Tables, own map[netip.Addr]bool) (damaged bool, err error) {
	if f.tables == nil {
		if err := f.open(names); err != nil {
			return false, err
		}
	}
	tables := f.tables
	f.kernel.do(func(*netif.Kernel, *netif.Sysctls) { damaged, err = tables.Damaged(own) })
	return damaged, err
}

// check reports an error, unless the previous call ended with the same one. The instance stays
// master, because an unfiltered address does less harm than one without a holder.
func (f *firewall) check(err error) {
	if err == nil {
		f.lastError = ""
		return
	}
	f.failure = err.Error()
	if f.lastError == f.failure {
		return
	}
	f.lastError = f.failure
	f.log.Error("cannot set up nftables rules for no_accept and virtual interfaces", "err", err)
	f.event(reasoncode.FirewallFailed, "", "cannot set up nftables rules for no_accept and virtual interfaces: "+err.Error())
}

// block drops packets to the instance's addresses if it has no_accept.
func (f *firewall) block(i *instance) {
	if !i.settings.NoAccept || len(i.blocked) > 0 || f.tables == nil {
		return
	}
	i.blocked = i.settings.Addresses()
	blocked := i.blocked
	f.do(func(t *netif.Firewall) error { return t.Block(blocked) })
}

func (f *firewall) unblock(i *instance) {
	if len(i.blocked) == 0 || f.tables == nil {
		return
	}
	blocked := i.blocked
	i.blocked = nil
	f.do(func(t *netif.Firewall) error { return t.Unblock(blocked) })
}

// blockAgain updates the blocked addresses of a master after a reload.
func (f *firewall) blockAgain(i *instance) {
	if !i.holding || i.settings.NoAccept && slices.Equal(i.blocked, i.settings.Addresses()) {
		return
	}
	old := i.blocked
	i.blocked = nil
	f.block(i)
	if len(old) > 0 && f.tables != nil {
		f.do(func(t *netif.Firewall) error { return t.Unblock(old) })
	}
}

func (f *firewall) close() {
	if f.tables == nil {
		return
	}
	var err error
	f.kernel.do(func(*netif.Kernel, *netif.Sysctls) { err = f.tables.Close() })
	if err != nil {
		f.log.Error("cannot remove the nftables tables", "err", err)
	}
	f.tables = nil
}
