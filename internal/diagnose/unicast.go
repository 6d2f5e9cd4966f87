package diagnose

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// unicastNode is a live member that runs an instance with unicast_peer.
type unicastNode struct {
	*view
	peers    []netip.Addr
	networks []netip.Prefix // of the instance's interface
	own      []netip.Addr   // its source, and the addresses of networks
}

func (r *router) unicastNodes() (nodes []*unicastNode) {
	for _, v := range r.views {
		if !v.node.Live || len(v.inst.Unicast) == 0 || !v.inst.SourceAddr().IsValid() {
			continue
		}
		n := &unicastNode{view: v, own: []netip.Addr{v.inst.SourceAddr().WithZone("")}}
		for _, text := range v.inst.Unicast {
			if a, err := netip.ParseAddr(text); err == nil {
				n.peers = append(n.peers, a.WithZone(""))
			}
		}
		for _, p := range ipc.ParsePrefixes(v.node.Networks[v.inst.Interface]) {
			n.networks = append(n.networks, p)
			n.own = append(n.own, p.Addr())
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (n *unicastNode) has(a netip.Addr) bool { return slices.Contains(n.own, a) }

func (n *unicastNode) isOnLink(a netip.Addr) bool {
	return slices.ContainsFunc(n.networks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// hears reports whether the adverts of sender currently arrive on the LAN.
func (n *unicastNode) hears(sender *unicastNode) bool {
	return slices.ContainsFunc(n.inst.Heard, func(h ipc.Heard) bool {
		return h.Wire == ipc.WireLAN && h.Source == sender.inst.Source && h.AgeMS < n.inst.DownMS
	})
}

// misses reports whether sender is a holder whose adverts this node has waited for in vain.
func (n *unicastNode) misses(sender *unicastNode) bool {
	hasTimedOut := n.inst.IsMaster() || n.inst.VerdictCode == reasoncode.VerdictLANSilent
	return sender.inst.IsMaster() && hasTimedOut && !n.hears(sender)
}

// isOmittedBy reports whether the list of sender lacks this node. An unknown address outside the node's
// subnets may lead to it, as through NAT, so only missing adverts count then.
func (n *unicastNode) isOmittedBy(sender *unicastNode, all []*unicastNode) bool {
	if slices.ContainsFunc(sender.peers, n.has) || n.hears(sender) {
		return false
	}
	mayBeAlias := func(a netip.Addr) bool {
		return !n.isOnLink(a) && !slices.ContainsFunc(all, func(other *unicastNode) bool { return other.has(a) })
	}
	return n.misses(sender) || !slices.ContainsFunc(sender.peers, mayBeAlias)
}

// isBeyondLinkOf reports whether sender's adverts miss this node because no router forwards a packet with
// a link-local source.
func (n *unicastNode) isBeyondLinkOf(sender *unicastNode) bool {
	isRouted := func(a netip.Addr) bool { return a.Is6() && n.has(a) && !sender.isOnLink(a) }
	return sender.inst.SourceAddr().IsLinkLocalUnicast() && n.misses(sender) && slices.ContainsFunc(sender.peers, isRouted)
}

// addressToList returns the node's source or, if that is link-local and its peers are not, another of its
// own addresses.
func (n *unicastNode) addressToList() netip.Addr {
	source := n.own[0]
	if !source.IsLinkLocalUnicast() || slices.ContainsFunc(n.peers, netip.Addr.IsLinkLocalUnicast) {
		return source
	}
	for _, a := range n.own {
		isVirtual := func(i ipc.InstanceStatus) bool { return slices.Contains(phrase.BareAddresses(i.VIPs), a.String()) }
		if a.Is6() && a.IsGlobalUnicast() && !slices.ContainsFunc(n.node.Instances, isVirtual) {
			return a
		}
	}
	return source
}

// unicastPeers adds an alarm for each member that the unicast settings keep from getting adverts. It returns
// those that therefore miss the holder's.
func (c *alarmList) unicastPeers(i *status.Instance, r *router) (explained []string) {
	nodes := r.unicastNodes()
	for _, n := range nodes {
		name := n.node.Name
		var omitting []string
		for _, sender := range nodes {
			switch {
			case sender == n:
				continue
			case n.isOmittedBy(sender, nodes):
				omitting = append(omitting, sender.node.Name)
			case n.isBeyondLinkOf(sender):
				c.add(status.OfDifference, i.Name, "%s: the adverts of %s have a link-local source, so they do not reach %s in another subnet. "+
					"Set unicast_src_ip on each node, or replace unicast_peer by `advert_transport udp`", i.Name, sender.node.Name, name).
					because(status.CauseLinkLocalSource).
					about(reasoncode.UnicastSourceLinkLocal, name)
			default:
				continue
			}
			if sender.inst.IsMaster() {
				explained = append(explained, name)
			}
		}
		if len(omitting) > 0 {
			slices.Sort(omitting)
			c.add(status.OfDifference, i.Name, "%s: %s is missing from unicast_peer, so it gets no adverts from %s. Add %s to the list",
				i.Name, name, phrase.Listed(omitting), n.addressToList()).because(status.CauseMissingPeer).about(reasoncode.UnicastPeerMissing, name)
		}
	}
	return explained
}
