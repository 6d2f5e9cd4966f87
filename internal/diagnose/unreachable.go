package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// filtered reports whether the host seems to be up, and only the mesh's port is blocked.
func (in *Input) filtered(n *status.Node, heard bool) bool {
	hostUp := n.Signs.LAN == status.Answers || heard && n.Signs.LAN == status.Unasked
	otherCause := in.blockedByDuplicateMAC(n) || n.Signs.Lossy || in.LostBind.IsValid()
	return !n.Live && n.Signs.Port == status.Silent && hostUp && !otherCause
}

// repliesOnlyToARP reports whether ARP or neighbour discovery is the only sign of life of a filtered host. Some
// virtual networks, such as OVN, reply for a host that is powered off.
func repliesOnlyToARP(n *status.Node, heard bool) bool {
	return !heard && !n.Late && n.Signs.UDP != status.Answers
}

func probedPort(s *status.Signs) int {
	a, err := netip.ParseAddrPort(s.Address)
	if err != nil {
		return 0
	}
	return int(a.Port())
}

// blockedPorts names the mesh's ports that are blocked.
func blockedPorts(n *status.Node) string {
	s := &n.Signs
	if n.Late || s.UDP == status.Answers { // gossip still works
		return fmt.Sprintf("TCP %d", probedPort(s))
	}
	return fmt.Sprintf("TCP %d and UDP %d and %d", probedPort(s), probedPort(s), probedPort(s)+1)
}

// unreachableText begins the alarm for an unreachable node.
func (in *Input) unreachableText(x *status.Node, routers []*router) string {
	effect, age := consequence(x.Name, routers), phrase.Age(in.Now.Sub(x.AsOf))
	switch {
	case x.Unheard:
		return cmp.Or(effect, x.Name+" is missing")
	case x.Late && x.Signs.UDP != status.Silent && in.filtered(x, false): // its reports still arrive by gossip
		return fmt.Sprintf("%s. %s hears %s, but gets no replies from it", cmp.Or(effect, x.Name+" is unreachable"), in.Self.Name, x.Name)
	case x.AsOf.IsZero(): // gossip has announced it, but not its report
		return cmp.Or(effect, x.Name+" is unreachable")
	case effect != "":
		return effect + ". Its last report was " + age + " ago"
	}
	return fmt.Sprintf("%s is unreachable (last report %s ago)", x.Name, age)
}

// unreachable raises the alarm for an unreachable node, with the cause that the probes suggest.
func (c *alarmList) unreachable(in *Input, x *status.Node, routers []*router) *alarm {
	heard := in.advertisesThoughDead(routers, x)
	text := in.unreachableText(x, routers)
	switch {
	case in.LostBind.IsValid():
		return c.add(status.OfNode, "", "%s. The cause is on %s, which no longer has its bind address %s. Restore that address, or correct bind in mesh.conf and reload",
			text, in.Self.Name, in.LostBind).because(status.CauseBindLost)
	case in.blockedByDuplicateMAC(x):
		return c.add(status.OfNode, "", "%s", text).because(status.CauseDuplicateMAC)
	case x.Signs.Untrusted:
		return c.add(status.OfNode, "", "%s. %s", text, in.untrustedText(x)).because(status.CauseUntrusted)
	case x.Signs.Port == status.Unrouted, x.Signs.DownLink != "" && x.Signs.Port.Nothing():
		return c.add(status.OfNode, "", "%s. %s", text, in.noRouteText(x)).because(status.CauseNoRoute)
	case x.Signs.Lossy:
		return c.add(status.OfNode, "", "%s. Its host is up, but %s", text, in.packetLossText(x)).because(status.CausePacketLoss)
	case x.Signs.LAN == status.Unresolved:
		return c.add(status.OfNode, "", "%s. It replies on the LAN, but the kernel of %s does not receive the replies. Check the ARP "+
			"and neighbour discovery filters on %[2]s, and whether its neighbour table is full (gc_thresh3)", text, in.Self.Name).
			because(status.CauseARPFiltered)
	case x.Signs.Port == status.Silent && x.Signs.LAN == status.Silent && heard:
		return c.add(status.OfNode, "", "%s. Its adverts still arrive, but it does not reply to ARP or neighbour discovery. Check the filters for those on %s", text, x.Name).
			because(status.CauseARPFiltered)
	case in.filtered(x, heard):
		return c.filtered(in, x, text, repliesOnlyToARP(x, heard))
	case x.Signs.LostSize > 0:
		return c.add(status.OfPort, "", "%s. Packets of %d bytes are lost between %s and %s, so check the MTU of both nodes and of the path", text, x.Signs.LostSize, in.Self.Name, x.Name).
			because(status.CauseLargePacketsLost)
	case x.Late && x.Signs.Port == status.Refuses: // gossip needs a few seconds to notice a killed daemon
		return c.daemonDown(x.Name, "%s. Its host is up, but refuses connections to port %d. Check whether keepmesh is running there, "+
			"and whether a firewall rejects the port", text, probedPort(&x.Signs)).because(status.CauseDaemonDown)
	case x.Late && x.Signs.Port != status.Silent:
		return c.add(status.OfNode, "", "%s. It seems busy or stalled. If this lasts, look for packet loss, and check the MTU with `keepmesh preflight`", text).
			because(status.CauseNodeBusy).as(status.Advice)
	case x.Signs.Port == status.Refuses:
		return c.daemonDown(x.Name, "%s. Its host is up, but nothing listens on port %d, so keepmesh is not running there", text, probedPort(&x.Signs)).
			because(status.CauseDaemonDown)
	case x.Signs.Port == status.Answers && x.Unheard:
		return c.daemonDown(x.Name, "%s. Its host accepts connections, but its daemon has not joined the cluster. Check that node", text).
			because(status.CauseDaemonOutside)
	case x.Signs.Port == status.Answers && heard:
		return c.daemonDown(x.Name, "%s. Its adverts still arrive, but its control process is stalled", text).
			because(status.CauseDaemonStalled)
	case x.Signs.Port == status.Answers:
		return c.daemonDown(x.Name, "%s. Its host accepts connections, but the daemon does not respond", text).
			because(status.CauseDaemonStalled)
	case x.Signs.LAN == status.Silent && in.heardLately(routers, x):
		return c.add(status.OfNode, "", "%s. Its host is silent on the LAN too, but an advert arrived a moment ago, so it has just "+
			"failed or a filter blocks ARP and neighbour discovery. Check whether %s is cut off from the network, "+
			"powered off or paused", text, x.Name).because(status.CauseHostSilent)
	case x.Signs.LAN == status.Silent:
		return c.add(status.OfNode, "", "%s. Its host is silent on the LAN too. Check whether %s is cut off from the network, powered off or paused", text, x.Name).
			because(status.CauseHostSilent)
	default:
		return c.add(status.OfNode, "", "%s. Check whether %s is cut off from the network, powered off or paused", text, x.Name).
			because(status.CauseHostSilent)
	}
}

// filtered raises the alarm for a node whose host seems to be up behind a filter. text begins it.
func (c *alarmList) filtered(in *Input, x *status.Node, text string, mayBeOff bool) *alarm {
	if hasFullConntrack(&in.Self) || hasFullConntrack(x) {
		sign := phrase.Either(mayBeOff, "Its host replies on the LAN", "Its host is up")
		return c.add(status.OfNode, "", "%s. %s, but the conntrack table of %s is full", text, sign, phrase.Either(hasFullConntrack(x), x.Name, in.Self.Name)).
			because(status.CauseConntrackFull)
	}
	sign := phrase.Either(mayBeOff, "Only ARP gets a reply, so its host is behind a firewall, or powered off in a network that replies for it", "Its host is up")
	back := phrase.Either(x.Late, ". If no firewall blocks it, check whether the conntrack table of "+x.Name+" is full",
		". If no firewall blocks them, check the routes of "+x.Name+", and whether its conntrack table is full")
	return c.add(status.OfPort, "", "%s. %s. Allow %s between %s and %s%s", text, sign, blockedPorts(x), in.Self.Name, x.Name, back).
		because(status.CausePortBlocked)
}

// hasFullConntrack reports whether a node drops new connections, which looks like a firewall.
func hasFullConntrack(n *status.Node) bool {
	return slices.ContainsFunc(n.Alarms, func(a status.Alarm) bool { return a.Kind == status.OfConntrack })
}

func (in *Input) packetLossText(x *status.Node) string {
	return fmt.Sprintf("many packets between %s and %s are lost. Check the cables, ports and switches between them", in.Self.Name, x.Name)
}

// noRouteText explains why the queried node's kernel cannot send to x.
func (in *Input) noRouteText(x *status.Node) string {
	if x.Signs.DownLink != "" {
		return fmt.Sprintf("%s on %s is down. Check its cable, its switch port and `ip link`", x.Signs.DownLink, in.Self.Name)
	}
	return fmt.Sprintf("%s has no route to %s. Check the addresses, netmasks and routes of %[1]s", in.Self.Name, x.Signs.Address)
}

func (in *Input) untrustedText(x *status.Node) string {
	return fmt.Sprintf("%s and %s do not trust each other. Give both the same encrypt_key_file, and valid certificates if they use tls { }, and reload. "+
		"If one of them was retired, run `keepmesh cluster leave` there, and take it out of `join`", in.Self.Name, x.Name)
}

// keysDiffer reports whether one of two nodes is known to reject the other's cluster key.
func keysDiffer(a, b *status.Node) bool {
	return len(a.KeyIDs) > 0 && len(b.KeyIDs) > 0 && (!slices.Contains(a.KeyIDs, b.KeyIDs[0]) || !slices.Contains(b.KeyIDs, a.KeyIDs[0]))
}

// partlyReachable raises alarms for nodes that are reachable on one path but not on another, which
// usually means a blocked port.
func (c *alarmList) partlyReachable(in *Input, routers []*router) {
	for n := range in.Others {
		if x := &in.Others[n]; in.blockedByDuplicateMAC(x) {
			continue
		} else if x.Live && keysDiffer(&in.Self, x) {
			c.add(status.OfNode, "", "%s and %s have different cluster keys. Copy the same encrypt_key_file to both and reload", in.Self.Name, x.Name).
				because(status.CauseUntrusted).on(x.Name)
		} else if x.Live && x.Via != "" {
			cause := "no traffic passes between them"
			kind := status.OfPort
			if x.Signs.Port == status.Unrouted {
				kind, cause = status.OfNode, in.noRouteText(x)
			} else if hasFullConntrack(&in.Self) || hasFullConntrack(x) {
				kind, cause = status.OfNode, "a conntrack table is full"
			} else if x.Signs.Lossy {
				kind, cause = status.OfNode, in.packetLossText(x)
			} else if x.Signs.Port == status.Silent && x.Signs.LAN == status.Answers {
				cause = "allow " + blockedPorts(x) + " between them"
			}
			c.add(kind, "", "%s is reachable from %s but not from %s: %s", x.Name, x.Via, in.Self.Name, cause).
				because(status.CausePathBlocked).on(x.Name)
		} else if x.Live && x.Signs.UDP == status.Silent && x.Signs.Lossy {
			c.add(status.OfNode, "", "Gossip has lost %s: %s", x.Name, in.packetLossText(x)).because(status.CausePacketLoss).on(x.Name)
		} else if x.Live && x.Signs.UDP == status.Silent {
			c.add(status.OfPort, "", "%s is reachable from %s by TCP but not by UDP, so its heartbeats do not arrive. Allow UDP %d and %d between them",
				x.Name, in.Self.Name, probedPort(&x.Signs), probedPort(&x.Signs)+1).because(status.CauseUDPBlocked).on(x.Name)
		}
	}
	if port := in.meshPort(); len(in.ClosedFor) > 0 && port != 0 && !hasFullConntrack(&in.Self) {
		slices.Sort(in.ClosedFor)
		c.add(status.OfPort, "", "%s replies to %s on the LAN but not on the cluster port. Allow TCP %d to %[1]s", in.Self.Name, phrase.Listed(in.ClosedFor), port).
			because(status.CauseOwnPortBlocked).on(in.Self.Name)
	}
	reportedAlready := map[[2]string]bool{}
	for _, r := range routers {
		for _, v := range r.views {
			from := r.holderHeardOnLANOnly(v, in)
			if from == nil || keysDiffer(v.node, from.node) || reportedAlready[[2]string{v.node.Name, from.node.Name}] {
				continue
			}
			reportedAlready[[2]string{v.node.Name, from.node.Name}] = true
			c.add(status.OfPort, v.inst.Name, "%s hears the adverts of %s on the LAN but not on the peer link. Allow %s from %s to %s",
				v.node.Name, from.node.Name, in.peerLinkOf(v.node.Name), from.node.Name, v.node.Name).because(status.CausePeerLinkBlocked).on(v.node.Name)
		}
	}
}

const linkSilent = 10 * time.Second // a peer link that is silent for this long counts as blocked

// RejoinTime is how long the peer link may lag behind the LAN after the repair of a network.
const RejoinTime = 10 * time.Second

// isRejoining reports whether gossip has lost a node that replies, or has only just found it again.
func (in *Input) isRejoining(n *status.Node) bool {
	isLost := func(m status.Member) bool { return m.Name == n.Name && m.Status == status.MemberDead }
	return slices.Contains(in.Returned, n.Name) || slices.ContainsFunc(in.Members, isLost)
}

// holderHeardOnLANOnly returns the holder if v hears it on the LAN but not on the peer link,
// although it sends on both. Otherwise it returns nil.
func (r *router) holderHeardOnLANOnly(v *view, in *Input) *view {
	holder := r.first
	if len(r.names) != 1 || holder == nil || !holder.holds() || holder.node == v.node {
		return nil
	}
	if !isTrusted(v.node) || in.blockedByDuplicateMAC(v.node) || in.blockedByDuplicateMAC(holder.node) {
		return nil
	}
	settled := holder.age() >= 2*linkSilent && v.age() >= 2*linkSilent
	if !settled || holder.inst.Stats.MeshSent == 0 || in.isRejoining(v.node) || in.isRejoining(holder.node) {
		return nil
	}
	lan, link := false, false
	for _, h := range v.inst.Heard {
		if from := r.sender(h); from != nil && from.node == r.first.node {
			fresh := time.Duration(h.AgeMS)*time.Millisecond < max(linkSilent, r.gracePeriod())
			lan = lan || fresh && h.Wire == ipc.WireLAN
			link = link || fresh && h.Wire == ipc.WireMesh
		}
	}
	if lan && !link && !slices.ContainsFunc(in.Others, func(n status.Node) bool { return n.Name == r.first.node.Name && n.Signs.UDP == status.Silent }) {
		return r.first
	}
	return nil
}

// meshPort returns the queried node's mesh port, or 0.
func (in *Input) meshPort() int {
	at := slices.IndexFunc(in.Members, func(m status.Member) bool { return m.Name == in.Self.Name })
	if at < 0 {
		return 0
	}
	return probedPort((&status.Signs{Address: in.Members[at].Addr}))
}

// peerLink names the port of the queried node's peer link for messages.
func (in *Input) peerLink() string { return in.peerLinkOf(in.Self.Name) }

// peerLinkOf names the port of a member's peer link for messages.
func (in *Input) peerLinkOf(name string) string {
	for _, m := range in.Members {
		if m.Name != name {
			continue
		}
		for _, text := range m.Wire {
			if a, err := netip.ParseAddrPort(text); err == nil {
				return fmt.Sprintf("UDP %d", a.Port())
			}
		}
		if a, err := netip.ParseAddrPort(m.Addr); err == nil { // a witness has no Wire
			return fmt.Sprintf("UDP %d", a.Port()+1)
		}
	}
	return "UDP to the cluster port plus one"
}

// advertisesThoughDead reports whether a node that gossip has declared dead still sends adverts on
// the LAN. Recent adverts alone prove nothing, because the node may have died a moment ago.
func (in *Input) advertisesThoughDead(routers []*router, node *status.Node) bool {
	return slices.ContainsFunc(in.Members, func(m status.Member) bool { return m.Name == node.Name && m.Status == status.MemberDead }) && in.heardLately(routers, node)
}

func (in *Input) heardLately(routers []*router, node *status.Node) bool {
	for _, r := range routers {
		for _, v := range r.views {
			if !isTrusted(v.node) {
				continue
			}
			interval := max(v.inst.AdvertMS, v.inst.LearntMS)
			for _, h := range v.inst.Heard {
				if from := r.sender(h); from != nil && from.node.Name == node.Name && h.Wire == ipc.WireLAN && h.AgeMS <= interval*3/2+100 {
					return true
				}
			}
		}
	}
	return false
}

// Deserted reports whether no other node shows any sign of life, whatever gossip says. It is true
// without a mesh.
func (in *Input) Deserted() bool {
	there := func(n status.Node) bool {
		return n.Live || n.Signs.Port == status.Answers || n.Signs.Port == status.Refuses || n.Signs.LAN == status.Answers
	}
	return !slices.ContainsFunc(in.Others, there)
}

// alone reports whether the queried node gets no reply from any node, nor from any host on an
// interface's LAN. Another node may then hold the same addresses.
func (in *Input) alone(dev string) bool { return slices.Contains(in.Deaf, dev) && in.Deserted() }

// cutOffText explains the doubt about a holder that nobody replies to.
func (r *router) cutOffText(in *Input) string {
	if slices.ContainsFunc(in.Others, func(n status.Node) bool { return n.Signs.LAN == status.Unresolved }) {
		return r.alone.Name + " claims it but reaches no other node, because its kernel gets no replies on the LAN. Clients may be unable to reach it"
	}
	return r.alone.Name + " claims it but gets no reply from any other node or any host on its LAN. If it is cut off, " +
		"another node may hold the address; run `keepmesh status` there"
}
