package diagnose

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// directors returns the reports of the reachable nodes that have virtual servers.
func (in *Input) directors() []status.Node {
	return slices.DeleteFunc(append([]status.Node{in.Self}, in.Others...), func(n status.Node) bool { return !n.Live || n.Director == nil })
}

// cannotBalance returns why the node of v would not serve one of the instance's virtual servers, or "".
func (r *router) cannotBalance(v *view) string {
	o := r.balanceObstacle(v)
	if o.IsPending {
		return "the first checks of " + o.Virtual + " are still running"
	}
	return o.Reason
}

// balanceObstacle returns the worst problem that the node of v has with the instance's virtual servers,
// or the zero value. A virtual server that the holder lacks, or cannot serve either, does not count.
func (r *router) balanceObstacle(v *view) status.Obstacle {
	if v.knownObstacle == nil {
		v.knownObstacle = new(r.findBalanceObstacle(v))
	}
	return *v.knownObstacle
}

func (r *router) findBalanceObstacle(v *view) (pending status.Obstacle) {
	if lacked := r.servicesOnlyOn(r.first, v); len(lacked) > 0 {
		return status.Obstacle{Reason: "it has no virtual server, or no real server, for " + phrase.Abridged(lacked)}
	}
	failures := r.failedVirtuals(v)
	if len(failures) == 0 || v == r.first {
		return pending
	}
	onHolder := new(nodeIndex)
	if r.first != nil {
		onHolder = r.index(r.first)
	}
	holderNames, areKnown := r.holderNames(v)
	for _, f := range failures {
		if f.isUnserved && !areKnown { // the holder's virtual server cannot be compared
			continue
		}
		o, name := *f.Obstacle, phrase.Either(areKnown, holderNames[f.Virtual], f.Virtual)
		if name == "" || onHolder.obstructed[name] || (f.isUnserved && onHolder.unserved[name]) {
			continue
		}
		if f.isUnserved {
			o.Reason = "none of its real servers of " + o.Virtual + " takes new clients"
		}
		if !o.IsPending {
			return o
		}
		pending = o
	}
	return pending
}

// areComparable reports whether two nodes have reported their services. Either may be nil.
func areComparable(a, b *view) bool {
	return a != nil && b != nil && a.node.Live && b.node.Live && a.node.Balanced != nil && b.node.Balanced != nil
}

// services returns the names of the instance's virtual servers on the node, by service.
func (v *view) services() map[string]string { return v.node.Balanced[v.inst.Name] }

// holderNames maps a node's names for virtual servers to the holder's, which differ if groups or marks do.
func (r *router) holderNames(v *view) (names map[string]string, areKnown bool) {
	if !areComparable(r.first, v) {
		return nil, false
	}
	names = map[string]string{}
	for service, name := range r.first.services() {
		if own := v.services()[service]; own != "" {
			names[own] = max(names[own], name)
		}
	}
	// Unmatched marks are paired by their order, which is a guess.
	if _, theirs := r.unmatched(r.first, v); len(theirs) > 0 {
		_, marks := r.unmatched(v, r.first)
		for n, mark := range marks {
			names[v.services()[mark]] = r.first.services()[theirs[min(n, len(theirs)-1)]]
		}
	}
	return names, true
}

// servicesOnlyOn returns the services that one node balances and another does not, sorted. It returns
// none while a push has reached only one of the two.
func (r *router) servicesOnlyOn(has, lacks *view) (services []string) {
	if !areComparable(has, lacks) {
		return nil
	}
	a, b := &has.node.Config, &lacks.node.Config
	if a.Version != b.Version && (r.isPushing || a.Trial || b.Trial) {
		return nil
	}
	services, marks := r.unmatched(has, lacks)
	if len(marks) == 0 {
		return services
	}
	// Each host's firewall chooses its marks, so only their number can be compared.
	switch _, others := r.unmatched(lacks, has); {
	case len(others) == 0:
		return append(marks, services...)
	case len(others) < len(marks):
		return append(services, phrase.Plural(len(marks)-len(others), "firewall mark")+" (among "+phrase.Abridged(marks)+")")
	}
	return services
}

// unmatched returns the instance's services that one node balances and another does not, each sorted:
// those with an address, and those with a firewall mark.
func (r *router) unmatched(has, lacks *view) (addressed, marks []string) {
	for service := range has.services() {
		switch {
		case r.index(lacks).services[service]:
		case status.IsMark(service):
			marks = append(marks, service)
		default:
			addressed = append(addressed, service)
		}
	}
	slices.Sort(addressed)
	slices.SortFunc(marks, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	return addressed, marks
}

// differingVirtuals adds an alarm for each backup whose virtual servers differ from the holder's.
func (c *alarmList) differingVirtuals(i *status.Instance, r *router) {
	const fix = "Use the same virtual_server blocks on all nodes"
	for _, v := range r.views {
		if lacked := r.servicesOnlyOn(r.first, v); len(lacked) > 0 {
			c.add(status.OfDifference, i.Name, "The holder %s balances %s, but %s has no virtual server or no real server for that, so a failover would end the service. %s",
				r.first.node.Name, phrase.Abridged(lacked), v.node.Name, fix).
				because(status.CauseVirtualServersDiffer).
				about(reasoncode.BalancerTrouble, v.node.Name)
		} else if unused := r.servicesOnlyOn(v, r.first); len(unused) > 0 {
			c.add(status.OfDifference, i.Name, "%s has a virtual server for %s, but the holder %s does not balance that. %s",
				v.node.Name, phrase.Abridged(unused), r.first.node.Name, fix).
				because(status.CauseVirtualServersDiffer).on(v.node.Name).
				as(status.Advice)
		}
	}
}

// deadVirtuals makes sure that each virtual server without a live real server on its holder has a
// critical alarm. It must run after the nodes' own alarms have been added.
func (c *alarmList) deadVirtuals(in *Input) {
	byDetail := map[string]*alarm{}
	for _, a := range slices.Backward(*c) {
		byDetail[a.detail] = a
	}
	for _, n := range in.directors() {
		var dead []string
		hasUnreported := false // a node limits the number of its own alarms
		for _, o := range n.Director.Unserved {
			if !o.IsOutage {
				continue
			}
			dead = append(dead, o.Virtual)
			if a := byDetail[status.DownSubject(o.Virtual)]; a != nil {
				a.Severity = status.Critical
			} else {
				hasUnreported = true
			}
		}
		if !hasUnreported {
			continue
		}
		names := phrase.Abridged(dead)
		if len(dead) > 1 {
			names = phrase.Plural(len(dead), "virtual server") + " (" + names + ")"
		}
		c.add(status.OfBalancer, "", "All real servers of %s are down or drained on the holder %s; see `keepmesh lvs`", names, n.Name).
			because(status.CauseVirtualServerDead).as(status.Critical).
			about(reasoncode.BalancerTrouble, n.Name)
	}
}

// loopFix is the cure for a packet loop that also works while both sync daemons run.
const loopFix = "Use `virtual_server fwmark N`, and mark only the packets that do not come from another director; " +
	"docs/load-balancing.md has the rule"

// packetLoops adds an alarm for directors that forward packets to each other for ever, because each
// is a real server and balances what it receives.
func (c *alarmList) packetLoops(in *Input) {
	servers, rebalancing := map[string][]string{}, map[string]bool{} // by virtual server
	for _, n := range in.directors() {
		for _, own := range n.Director.OwnServers {
			servers[own.Virtual] = append(servers[own.Virtual], n.Name)
			rebalancing[own.Virtual] = rebalancing[own.Virtual] || own.Rebalances
		}
	}
	affected := map[string][]string{} // virtual servers, by their directors
	for _, virtual := range slices.Sorted(maps.Keys(servers)) {
		if nodes := servers[virtual]; rebalancing[virtual] && (len(nodes) > 1 || in.Cluster == "") {
			slices.Sort(nodes)
			affected[phrase.Listed(nodes)] = append(affected[phrase.Listed(nodes)], virtual)
		}
	}
	for _, nodes := range slices.Sorted(maps.Keys(affected)) {
		virtuals := phrase.Abridged(affected[nodes])
		if in.Cluster == "" { // the other directors are unknown
			c.add(status.OfBalancer, "", "%s is both a director and a real server of %s. If another director is too, packets loop between them. %s", nodes, virtuals, loopFix).
				because(status.CauseMayLoop).as(status.Advice)
			continue
		}
		c.add(status.OfBalancer, "", "%s are both directors and real servers of %s, so packets loop between them and clients hang. %s", nodes, virtuals, loopFix).
			because(status.CausePacketLoop)
	}
}

// hasDirectServers reports whether real servers have the address too, as they must under DR or TUN.
// A firewall mark may stand for any address of its instances.
func (in *Input) hasDirectServers(instance, address string) bool {
	isAddress := func(service string) bool {
		_, where, _ := strings.Cut(service, " ")
		to, err := netip.ParseAddrPort(where)
		return err != nil || to.Addr().String() == address
	}
	return slices.ContainsFunc(in.VirtualServers, func(v status.VirtualServer) bool {
		isDirect := slices.ContainsFunc(v.RealServers, func(r status.RealServer) bool { return r.Method != "NAT" })
		return isDirect && slices.Contains(v.Instances, instance) && slices.ContainsFunc(v.Services, isAddress)
	})
}

// hideAddressFix says how a real server stops answering for a virtual server's address.
func hideAddressFix(address string) string {
	if strings.Contains(address, ":") {
		return "If it is a real server, move the address to its interface lo, which answers no neighbour solicitations"
	}
	return "If it is a real server, it must not answer ARP for the address. Put the address on its interface lo, and run " +
		"`sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2` there"
}
