package connsync

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/core/conntable"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	// incompleteAlarm is how long a backup's copy may be incomplete before that is an alarm.
	incompleteAlarm = 30 * time.Second
	// fullAlarm is how long the alarm about a full table lasts: the kernel's default timeout for an
	// idle connection, which is never reported again.
	fullAlarm = 15 * time.Minute
)

// report adds the copies and the alarms to this node's status.
func (d *director) report(n *status.Node) {
	members := d.service.host.Members()
	d.mu.Lock()
	defer d.mu.Unlock()
	alarm := func(instance, format string, args ...any) {
		n.Alarms = append(n.Alarms, status.Alarm{Severity: status.Warning, Kind: status.OfConnections, Instance: instance, Text: fmt.Sprintf(format, args...)})
	}
	if d.problem != nil && (!isStarting(d.problem) || d.now() > incompleteAlarm) {
		alarm("", "keep_connections does not work, because %v", d.problem)
	}
	if d.holdBackProblem != nil {
		alarm("", "keep_connections may lose the newest connections at a takeover (%v). It needs nftables in the kernel", d.holdBackProblem)
	}
	if time.Since(d.refusedAt) < fullAlarm {
		alarm("", "keep_connections has reached its limit of %d entries, so further connections would not survive a failover. Shorten lvs_timeouts, or add directors", conntable.MaxEntries)
	}
	counts := d.count()
	for x := range xslices.Refs(n.Instances) {
		if !x.IsMaster() || !counts.served[x.Name] {
			continue
		}
		x.Kept = &ipc.KeptConnections{Open: counts.open[x.Name], Copies: []ipc.ConnectionCopy{}}
		for _, name := range membersWith(members, x) {
			p := d.peers[name]
			if p == nil {
				continue
			}
			copied := d.copyOf(p, x.Name, counts)
			x.Kept.Copies = append(x.Kept.Copies, copied)
			isOverdue := min(time.Since(p.confirmedAt), time.Since(p.neededSince)) > incompleteAlarm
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
	fallback string
	served   map[string]bool           // the instances that have virtual services
	open     map[string]int            // by instance
	missing  map[string]map[string]int // by peer and instance, filled on demand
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
	for name := range c.open {
		c.served[name] = true
	}
	if d.services != nil {
		for s := range xslices.Refs(d.services.Entries) {
			c.served[c.owner(s.Addr)] = true
		}
	}
	return c
}

func (d *director) copyOf(p *peer, instance string, c *counts) ipc.ConnectionCopy {
	out := ipc.ConnectionCopy{Node: p.name, Problem: p.problem}
	switch {
	case d.problem != nil && !isStarting(d.problem):
		out.Problem = "keep_connections does not work on the holder"
	case p.isComplete(time.Now()):
		out.Copied, out.Complete = c.open[instance], true
	case p.incarnation != "" && p.isReady && !p.hasLostCopy:
		if c.missing[p.name] == nil {
			c.missing[p.name] = c.byInstance(d.table.Missing(d.now(), &p.stream))
		}
		out.Copied = c.open[instance] - c.missing[p.name][instance]
	}
	return out
}
