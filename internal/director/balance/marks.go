package balance

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// marks sets firewall marks for virtual server groups with nftables (nftables_ipvs).
type marks struct {
	assigned *lvs.Marks // used by Prepare only
	table    *netif.ServiceMarks
	with     netif.Tables // the settings of table
	bad      string       // the last error; empty if the marks are in place
}

// markSettingsOf returns nftables_ipvs, nftables_ipvs_priority and nftables_counters.
func markSettingsOf(g *config.Global) netif.Tables {
	return netif.Tables{Name: g.NFTablesIPVS.Table, Priority: g.NFTablesIPVS.Priority, Counters: g.NFTablesCounters}
}

// allocator returns the function that assigns marks, or nil without nftables_ipvs.
func (m *marks) allocator(c *config.Config) func(string, lvs.Protocol) uint32 {
	if c.Global.NFTablesIPVS.Table == "" {
		return nil
	}
	if m.assigned == nil {
		m.assigned = lvs.NewMarks(c.Global.IPVSFwmark)
	}
	for _, v := range c.VirtualServers {
		m.assigned.Reserve(v.FwMark)
	}
	for _, g := range c.VirtualServerGroups {
		for i := range g.Entries {
			m.assigned.Reserve(g.Entries[i].FwMark)
		}
	}
	return m.assigned.Mark
}

// mark updates the nftables tables for a plan, before its services are added.
func (b *Balancer) mark(p *Plan) {
	m, with := &b.marks, markSettingsOf(&p.setup.Model.Global)
	if m.table != nil && m.with != with {
		b.unmark(false)
	}
	if with.Name == "" {
		return
	}
	err := error(nil)
	if m.table == nil {
		m.with = with
		m.table, err = netif.NewServiceMarks(with)
	}
	if err == nil {
		err = m.table.Set(p.made.Marks)
	}
	b.marked(err)
}

// marked records the result of an update, and logs a new error.
func (b *Balancer) marked(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text != "" && text != b.marks.bad {
		b.log.Error("cannot set the firewall marks for virtual_server_groups, so their services are unreachable; will retry", logalarm.Tracked(), "err", err)
		b.opt.Event(reasoncode.FirewallFailed, "", "no firewall marks for virtual_server_groups: "+text)
	}
	b.marks.bad = text
}

// repairMarks restores tables that another program has removed, and retries a failed update.
func (b *Balancer) repairMarks() {
	m := &b.marks
	if m.table == nil {
		if b.plan.setup.Model.Global.NFTablesIPVS.Table != "" {
			b.mark(b.plan)
		}
		return
	}
	err := m.table.Set(b.plan.made.Marks)
	if err == nil {
		var restored bool
		if restored, err = m.table.Restore(); restored && err == nil {
			const text = "another program removed the firewall marks of virtual_server_groups, restoring them"
			b.repairs++
			b.log.Warn(text, "table", m.with.Name)
			b.opt.Event(reasoncode.FirewallRestored, "", text)
		}
	}
	b.marked(err)
}

// unmark removes the tables, or with keep leaves them for the services that stay.
func (b *Balancer) unmark(keep bool) {
	m := &b.marks
	if m.table == nil {
		return
	}
	end := m.table.Close
	if keep {
		end = m.table.Leave
	}
	if err := end(); err != nil {
		b.log.Error("cannot remove the nftables tables of firewall marks", "err", err)
	}
	m.table = nil
}
