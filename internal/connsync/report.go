package connsync

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// incompleteAlarm is how long a backup's copy may be incomplete before that is an alarm.
const incompleteAlarm = 30 * time.Second

// report adds the copies and the alarms to this node's status.
func (d *director) report(n *status.Node) {
	members := d.service.host.Members()
	d.mu.Lock()
	defer d.mu.Unlock()
	alarm := func(instance, format string, args ...any) {
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfConnections, fmt.Sprintf(format, args...)).WithInstance(instance))
	}
	if d.problem != nil && (!isStarting(d.problem) || d.now() > incompleteAlarm) {
		alarm("", "keep_connections does not work, because %v", d.problem)
	}
	if d.holdBackProblem != nil {
		alarm("", "keep_connections may lose the newest connections at a takeover (%v). It needs nftables in the kernel", d.holdBackProblem)
	}
	if d.isOverLimit() {
		alarm("", "keep_connections has reached its limit of %d entries, so further connections would not survive a failover. Shorten lvs_timeouts, or add directors", d.service.limit)
	}
	counts := d.count()
	for x := range xslices.Refs(n.Instances) {
		if !x.IsMaster() || !counts.served[x.Name] {
			continue
		}
		x.Kept = &ipc.KeptConnections{Open: counts.open[x.Name], Copies: []ipc.ConnectionCopy{}}
		if m := counts.masqueraded[x.Name]; m.open > 0 {
			n.Alarms = append(n.Alarms, status.NewAlarm(status.OfBalancer, m.warning(x.Name)).WithInstance(x.Name))
		}
		for _, name := range membersWith(members, x) {
			p := d.peers[name]
			if p == nil {
				continue
			}
			copied := d.copyOf(p, x.Name, counts)
			x.Kept.Copies = append(x.Kept.Copies, copied)
			isOverdue := time.Since(p.neededSince) > incompleteAlarm
			if !copied.Complete && isOverdue && d.problem == nil {
				alarm(x.Name, "a failover of %s to %s would lose connections, because its copy is incomplete (%s)", x.Name, name, cmp.Or(copied.Problem, "it does not keep up"))
			}
		}
	}
}

// membersWith returns the sorted names of the members that run an instance's virtual router.
func membersWith(members []mesh.Node, x *ipc.InstanceStatus) (names []string) {
	for n := range xslices.Refs(members) {
		if slices.ContainsFunc(n.Digest.Instances, func(i mesh.Instance) bool { return i.Family == x.Family && i.VRID == x.VRID }) {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}

// counts attributes connections to instances.
type counts struct {
	owners map[netip.Addr]string
	// fallback is the first instance that this node holds. It stands for the virtual addresses that
	// no instance has, such as those that are routed to one.
	fallback    string
	served      map[string]bool           // the instances that have virtual services
	open        map[string]int            // by instance
	missing     map[string]map[string]int // by peer and instance, filled on demand
	unknown     map[string]int            // by instance; those of open that only the kernel has
	masqueraded map[string]translation    // by instance
}

func (c *counts) owner(a netip.Addr) string { return cmp.Or(c.owners[a], c.fallback) }

func (c *counts) byInstance(byAddress map[netip.Addr]int) map[string]int {
	out := map[string]int{}
	for a, n := range byAddress {
		out[c.owner(a)] += n
	}
	return out
}

func (d *director) count() *counts {
	c := &counts{owners: map[netip.Addr]string{}, served: map[string]bool{}, missing: map[string]map[string]int{}}
	for _, i := range d.instances {
		for _, a := range i.addresses {
			c.owners[a] = i.name
		}
		if i.isMaster && c.fallback == "" {
			c.fallback = i.name
		}
	}
	c.open = c.byInstance(d.table.Open())
	if !d.isInSync() {
		c.unknown = c.byInstance(d.difference.Surplus)
	}
	for name, count := range c.unknown {
		c.open[name] += count
	}
	c.masqueraded = map[string]translation{}
	for _, m := range d.masqueraded {
		sum := c.masqueraded[c.owner(m.virtual)]
		sum.open += m.open
		if sum.source.Less(m.source) {
			sum.source = m.source
		}
		c.masqueraded[c.owner(m.virtual)] = sum
	}
	for name := range c.open {
		c.served[name] = true
	}
	for s := range xslices.Refs(d.services.Entries) {
		c.served[c.owner(s.Addr)] = true
	}
	return c
}

func (m *translation) problem() string {
	return fmt.Sprintf("the holder masquerades connections as %s, which does not move; use SNAT to a virtual address instead", m.source)
}

func (m *translation) warning(instance string) string {
	return fmt.Sprintf("a failover of %s would lose %s, because %s", instance, phrase.Plural(m.open, "connection"), m.problem())
}

// Masquerading returns a warning for each instance whose connections this node masquerades.
func (s *Service) Masquerading() (warnings []string) {
	s.with(func(d *director) {
		d.mu.Lock()
		defer d.mu.Unlock()
		for instance, m := range d.count().masqueraded {
			warnings = append(warnings, m.warning(instance))
		}
	})
	slices.Sort(warnings)
	return warnings
}

func (d *director) copyOf(p *peer, instance string, c *counts) ipc.ConnectionCopy {
	out := ipc.ConnectionCopy{Node: p.name, Problem: p.problem}
	if d.problem != nil && !isStarting(d.problem) {
		out.Problem = "keep_connections does not work on the holder"
		return out
	}
	if p.incarnation == "" || !p.isReady || p.hasLostCopy {
		return out
	}
	masqueraded, notInKernel := c.masqueraded[instance], c.byInstance(p.last.Missing)[instance]
	lost := masqueraded.open + notInKernel + c.unknown[instance]
	isCurrent := p.isComplete(time.Now()) && d.isInSync()
	if !isCurrent {
		if c.missing[p.name] == nil {
			c.missing[p.name] = c.byInstance(d.table.Missing(d.now(), &p.stream))
		}
		lost += c.missing[p.name][instance]
	}
	switch {
	case out.Problem != "":
	case masqueraded.open > 0:
		out.Problem = masqueraded.problem()
	case notInKernel > 0 && p.last.Absent.IsValid():
		out.Problem = fmt.Sprintf("the real server %s is not in its table; `keepmesh lvs` shows its checks", p.last.Absent)
	case d.isOverLimit() || p.last.IsOverLimit:
		out.Problem = fmt.Sprintf("the limit of %d entries was reached", d.service.limit)
	case d.isPartial():
		out.Problem = "the holder has too many entries to list them, and learns its older connections from their next packets"
	}
	out.Copied = max(c.open[instance]-lost, 0)
	out.Complete = isCurrent && lost == 0 && out.Problem == ""
	return out
}
