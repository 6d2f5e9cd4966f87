package balance

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// Inspection lists what keeps this node's virtual servers from working, now or after a failover.
type Inspection struct {
	Director *status.Director // nil without a virtual server
	Alarms   []status.Alarm
	// DeadServers has a note for each real server that is down and not drained.
	DeadServers []status.Alarm
	Notes       []string // risks that are no problem at present, for preflight
	// HasHostFault is set if the kernel or its settings keep a virtual server from working.
	HasHostFault bool
}

// Inspect compares the virtual servers with the host's settings and this node's own check results.
// The loop must not call it.
func (b *Balancer) Inspect(ctx context.Context) Inspection {
	s := b.survey()
	if len(s.planned) == 0 {
		return Inspection{}
	}
	x := inspector{survey: s, Director: &status.Director{}}
	x.checkResults()
	x.DeadServers = deadServerNotes(s.VirtualServers)
	if s.kernel == nil {
		x.HasHostFault = true
		for i := range s.VirtualServers {
			x.obstruct(i, "IPVS is not available")
		}
		return x.Inspection
	}
	x.checkForwarding()
	x.checkOwnServers()
	flows := func() map[ipvs.Flow]uint32 {
		flows, _ := b.flows.list(ctx, s.kernel) // a partial count is enough for an alarm
		return flows
	}
	x.checkDeadServers(flows)
	if ended := x.checkRemovedServers(flows); len(ended) > 0 {
		b.later(func() { b.forgetRemovals(ended) })
	}
	x.checkPersistence(sync.OnceFunc(func() { b.addConnections(ctx, s) }))
	x.checkSourceNAT()
	return x.Inspection
}

// inspector runs the checks of one Inspect.
type inspector struct {
	*survey
	Inspection
}

func (x *inspector) alarm(format string, args ...any) {
	x.raise(status.NewAlarm(status.OfBalancer, fmt.Sprintf(format, args...)))
}

func (x *inspector) raise(a status.Alarm) {
	if len(x.Alarms) < maxTroubles {
		x.Alarms = append(x.Alarms, a)
	}
}

// obstruct records why this node cannot serve the virtual server with an index.
func (x *inspector) obstruct(i int, reason string) {
	v := &x.VirtualServers[i]
	x.Director.Obstacles = append(x.Director.Obstacles, status.Obstacle{Virtual: v.Name, Instances: v.Instances, Reason: reason})
}

// checkResults finds the virtual servers whose real servers all fail this node's checks, and the
// real servers that get clients only because the other nodes have outvoted this one.
func (x *inspector) checkResults() {
	for i := range x.VirtualServers {
		v := &x.VirtualServers[i]
		var outvoted []string
		failing, undrained := 0, 0
		for j := range v.RealServers {
			r := &v.RealServers[j]
			if r.Drain != nil {
				continue
			}
			undrained++
			// Under alpha, the other nodes may have passed a server before this one has checked it.
			hasFailedHere := slices.ContainsFunc(r.Checks, func(c status.Check) bool { return c.State == status.HealthDown && !c.IsAssumed })
			failing += phrase.Bit(hasFailedHere || (!r.Alive && r.FailingCheck() != nil))
			if r.TakesClients() && slices.ContainsFunc(r.Checks, func(c status.Check) bool { return c.Shared != nil && c.Shared.Outvoted }) {
				outvoted = append(outvoted, r.Address)
			}
		}
		reachesNone := failing > 0 && failing == undrained
		if reachesNone {
			o := status.Obstacle{Virtual: v.Name, Instances: v.Instances, Reason: "it reaches none of the real servers of " + v.Name, IsPending: awaitsChecks(v)}
			o.Sorry = v.ActiveSorry()
			x.Director.Obstacles = append(x.Director.Obstacles, o)
		}
		if v.Suspended || !slices.ContainsFunc(v.RealServers, hasResults) {
			x.Director.Unchecked = append(x.Director.Unchecked, v.Name)
		}
		if !v.Suspended && !slices.ContainsFunc(v.RealServers, func(r status.RealServer) bool { return r.TakesClients() }) {
			x.Director.Unserved = append(x.Director.Unserved, status.Obstacle{
				Virtual: v.Name, Instances: v.Instances, Reason: "no real server takes new clients", IsPending: awaitsChecks(v), IsOutage: isOutage(v),
				Sorry: v.ActiveSorry(),
			})
		}
		switch {
		case len(outvoted) == 0:
		case v.Held:
			x.alarm("%s sends clients to %s although the checks fail on this node, because the other nodes outvote it (health_agreement). "+
				"Repair the path from this node, or move the address with `keepmesh failover`; track_checks without a weight moves it to a better director", v.Name, phrase.Abridged(outvoted))
		case reachesNone:
			x.alarm("all real servers of %s fail their checks on this node, so it could not serve after a failover. Repair the path from this node", v.Name)
		}
	}
}

// hasResults reports whether this node has run all checks of a real server.
func hasResults(r status.RealServer) bool {
	return !slices.ContainsFunc(r.Checks, func(c status.Check) bool { return c.State != status.HealthUp && c.State != status.HealthDown })
}

// maxRouteLookups bounds the servers whose interface is looked up. A farm has few interfaces.
const maxRouteLookups = 64

// checkForwarding finds the NAT services whose replies the kernel does not forward.
func (x *inspector) checkForwarding() {
	disabled := map[netip.Addr]ipvs.Sysctl{} // by real server; empty if forwarding is on
	affected := map[ipvs.Sysctl][]int{}
	for i := range x.planned {
		for _, r := range x.planned[i].Reals {
			address := r.Config.Addr.Unmap()
			if r.Config.Forward.Method != lvs.NAT || x.local().has(address) {
				continue
			}
			if _, known := disabled[address]; !known && len(disabled) < maxRouteLookups {
				disabled[address] = x.disabledForwarding(address)
			}
			if name := disabled[address]; name != "" {
				affected[name] = append(affected[name], i)
				break
			}
		}
	}
	x.HasHostFault = len(affected) > 0
	for _, name := range slices.Sorted(maps.Keys(affected)) {
		var names []string
		isHeld := false
		for _, i := range affected[name] {
			x.obstruct(i, fmt.Sprintf("%s is 0, and %s uses NAT", name, x.VirtualServers[i].Name))
			names = append(names, x.VirtualServers[i].Name)
			isHeld = isHeld || x.VirtualServers[i].Held
		}
		a := status.NewAlarm(status.OfBalancer, fmt.Sprintf(
			"forwarding is off, so the NAT replies of %s cannot reach the clients. Run `sysctl -w %s=1`, and add it to /etc/sysctl.d",
			phrase.Abridged(names), name))
		x.raise(phrase.Either(isHeld, a.As(status.Critical), a))
	}
}

// disabledForwarding returns the sysctl that keeps the replies of a server from being forwarded, or
// "". For IPv4 the setting of the interface on which they arrive decides, and ip_forward sets all
// of those.
func (x *inspector) disabledForwarding(server netip.Addr) ipvs.Sysctl {
	general := ipvs.Sysctl(phrase.Either(server.Is4(), "ipv4/ip_forward", "ipv6/conf/all/forwarding"))
	decisive := general
	if dev := x.interfaceTo(server); server.Is4() && dev != "" {
		decisive = ipvs.Sysctl("ipv4/conf/" + dev + "/forwarding")
	}
	switch {
	case !x.isOff(decisive):
		return ""
	case x.isOff(general):
		return general
	}
	return decisive
}

func (x *inspector) isOff(name ipvs.Sysctl) bool { return isOff(x.kernel, name) }

// interfaceTo returns the interface of the route to an address, or "" if it is unknown.
func (x *inspector) interfaceTo(a netip.Addr) string {
	if x.inOtherNamespace {
		return ""
	}
	routes, err := netlink.RouteGet(a.AsSlice())
	if err != nil || len(routes) == 0 {
		return ""
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return ""
	}
	return link.Attrs().Name
}

// checkOwnServers finds the virtual servers in which this node is a real server under DR or TUN.
// Whether packets loop depends on the other directors, so package diagnose decides that.
func (x *inspector) checkOwnServers() {
	for i := range x.planned {
		v := &x.planned[i]
		isOwn := func(r lvs.RealStatus) bool {
			return r.Config.Forward.Method != lvs.NAT && x.local().has(r.Config.Addr.Unmap())
		}
		if len(v.Reals) < 2 || !slices.ContainsFunc(v.Reals, isOwn) {
			continue
		}
		own := status.OwnServer{Virtual: x.VirtualServers[i].Name}
		// The operator's rules decide which packets get a mark, unless nftables_ipvs marks them all.
		for _, address := range x.addresses[i] {
			own.Rebalances = own.Rebalances || x.local().hasHidden(address, x.VirtualServers[i].Held)
		}
		own.Rebalances = own.Rebalances && !x.stopsAsBackup()
		x.Director.OwnServers = append(x.Director.OwnServers, own)
	}
}

// stopsAsBackup reports whether the kernel stops balancing while this node is a backup.
func (x *inspector) stopsAsBackup() bool { return x.syncFollowsVRRP && !x.isOff(ipvs.BackupOnly) }

// checkDeadServers reports the effect of expire_nodest_conn=0, under which the kernel silently
// drops the packets of connections to a server that has left the table.
func (x *inspector) checkDeadServers(flows func() map[ipvs.Flow]uint32) {
	if !x.isOff(ipvs.ExpireNodestConn) {
		return
	}
	fix := turnOnFix(ipvs.ExpireNodestConn)
	var removed []string
	canRemove, hanging := false, uint32(0)
	for i := range x.planned {
		v := &x.planned[i]
		for j, r := range v.Reals {
			canRemove = canRemove || len(r.Config.Checkers) > 0 && !r.Config.Inhibit
			if r.Alive || r.InKernel || !x.VirtualServers[i].Held {
				continue
			}
			if count := countFlows(flows(), v, r.Config); count > 0 {
				hanging += count
				removed = append(removed, x.VirtualServers[i].RealServers[j].Address)
			}
		}
	}
	switch {
	case hanging > 0:
		x.alarm("%s to the failed real server %s %s instead of being reset, because expire_nodest_conn is 0. %s",
			phrase.Plural(uint64(hanging), "connection"), phrase.Abridged(removed), phrase.Either(hanging == 1, "hangs", "hang"), fix)
	case canRemove:
		x.Notes = append(x.Notes, "when a real server fails, its connections will hang instead of being reset, because expire_nodest_conn is 0. "+fix)
	}
}

// checkRemovedServers reports the connections that hang because a reload has removed their server. It
// returns the removals that have none left.
func (x *inspector) checkRemovedServers(flows func() map[ipvs.Flow]uint32) (ended map[destination]bool) {
	ended = map[destination]bool{}
	var hanging []removal
	for _, r := range x.removals {
		r.open = 0
		if x.isOff(ipvs.ExpireNodestConn) {
			for flow, count := range flows() {
				if belongsTo(&flow, r.service, r.real) {
					r.open += count
				}
			}
		}
		switch {
		case r.open > 0:
			hanging = append(hanging, r)
		case time.Since(r.at) > flowsCostFactor*flowsTimeout: // the listing may be that old
			ended[r.destination] = true
		}
	}
	if servers, open := sumRemovals(hanging); open > 0 {
		x.alarm("%s to the removed real server %s %s instead of being reset, because expire_nodest_conn is 0. %s. "+
			"Next time, run `keepmesh lvs drain` before the removal",
			phrase.Plural(uint64(open), "connection"), servers, phrase.Either(open == 1, "hangs", "hang"), turnOnFix(ipvs.ExpireNodestConn))
	}
	return ended
}

// checkPersistence reports the effect of expire_quiescent_template=0, under which a server of weight 0
// keeps its persistent clients. addConnections fills in the real servers' counters.
func (x *inspector) checkPersistence(addConnections func()) {
	var failed []string
	isAtRisk, clients := false, uint32(0)
	for i := range x.planned {
		v := &x.planned[i]
		if !persistsToFailed(v.Config) || !x.isOff(ipvs.ExpireQuiescentTemplate) {
			continue
		}
		isAtRisk = true
		for j, r := range v.Reals {
			if r.Alive || !r.InKernel || !x.VirtualServers[i].Held {
				continue
			}
			addConnections()
			if server := &x.VirtualServers[i].RealServers[j]; server.Served != nil && server.Served.Persistent > 0 {
				clients += server.Served.Persistent
				failed = append(failed, server.Address)
			}
		}
	}
	switch {
	case clients > 0:
		x.alarm("persistence still sends %s to the failed real server %s, because expire_quiescent_template is 0. %s",
			phrase.Plural(uint64(clients), "client"), phrase.Abridged(failed), turnOnFix(ipvs.ExpireQuiescentTemplate))
	case isAtRisk:
		x.Notes = append(x.Notes, persistenceNote)
	}
}

// checkSourceNAT notes the precondition of masquerading. Package connsync detects it on connections.
func (x *inspector) checkSourceNAT() {
	hasNAT := slices.ContainsFunc(x.planned, func(v lvs.VirtualStatus) bool { return usesNAT(*v.Config) })
	if x.keepsConnections && hasNAT && allowsSourceNAT(x.kernel) {
		x.Notes = append(x.Notes, masqueradingNote)
	}
}

// countFlows returns the number of flows to a real server.
func countFlows(flows map[ipvs.Flow]uint32, v *lvs.VirtualStatus, r *lvs.Real) (total uint32) {
	for flow, count := range flows {
		if slices.ContainsFunc(v.Services, func(k lvs.Key) bool { return belongsTo(&flow, k, v.Config.DestOf(r, k)) }) {
			total += count
		}
	}
	return total
}
