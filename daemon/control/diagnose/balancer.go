package diagnose

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
)

// directors returns the reports of the reachable nodes that have virtual servers.
func (in *Input) directors() []status.Node {
	return slices.DeleteFunc(append([]status.Node{in.Self}, in.Others...), func(n status.Node) bool { return !n.Live || n.Director == nil })
}

// cannotBalance returns why the node of v would not serve one of the instance's virtual servers, or
// "". A virtual server that the holder cannot serve either does not count.
func (r *router) cannotBalance(v *view) string {
	if v.node.Director == nil {
		return ""
	}
	failsOnHolder := func(virtual string) bool {
		if r.first == nil || r.first.node.Director == nil {
			return false
		}
		return slices.ContainsFunc(r.first.node.Director.Obstacles, func(o status.Obstacle) bool { return o.Virtual == virtual })
	}
	for _, o := range v.node.Director.Obstacles {
		if slices.Contains(o.Instances, v.inst.Name) && !failsOnHolder(o.Virtual) {
			return o.Reason
		}
	}
	return ""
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
