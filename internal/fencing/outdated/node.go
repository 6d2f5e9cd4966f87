// Package outdated decides when a node that may run an outdated configuration must leave its
// addresses to another host.
//
// Such a node does not understand all adverts of the others. They may hold its addresses under
// another VRID, with other keys, or on an interface where it does not listen, and then both sides
// would be master. So the node probes the LAN for its own addresses, before it takes them and while
// it holds them, and yields to whoever replies.
//
// How readily it yields depends on what it knows:
//
//   - A node that started without the others, rolled back on its own, or is outside its cluster
//     yields to any host.
//   - A node that knows it is behind yields to members of the mesh only.
//   - A node that has merely lost the majority yields to members only if most of them were also
//     unreachable on its LAN. Otherwise they would have reached it, or refused the change. If only
//     their daemons have died, their kernels still reply to probes, and this node keeps serving.
//
// A node that knows it is outdated, outside or not admitted also does not preempt, because it could
// drop addresses that it has never heard of. It still takes an address that nobody holds, and
// preempts a Holder whose weighted check fails. An outsider takes a vacant address only after the
// members have had their turn (outside.go).
//
// Node holds the state of the whole node, and Instance that of one VRRP instance. The caller sends
// the probes. The package is pure: it does no I/O and reads no clock.
package outdated

// Standing is how this node relates to the configuration that the cluster has agreed on. The zero
// value means that it runs that configuration.
type Standing struct {
	// Apart is set while the node has no majority, so the others may have replaced its configuration.
	Apart bool
	// Behind is set if the cluster probably has a newer configuration.
	Behind bool
	// Outside is set if the node was removed from the cluster, or the members refuse its key.
	Outside bool
	// Outdated is set if the node is known to lack changes of the others, or is not admitted.
	Outdated bool
	// Disputed is set with Outside if the node that refuses this one may be outside too, as in a pair.
	Disputed bool
}

// Node says whether this node's configuration may be outdated. The zero value is a current node.
type Node struct {
	// MayBeOld is vrrp.Config.MayBeOld of the running configuration: the node started without the
	// others, or has rolled back on its own.
	MayBeOld bool

	standing Standing
	// wasCurrent is set once this process has been told that it runs the cluster's configuration.
	wasCurrent bool
	// unconfirmed is the last value of SetUnconfirmed.
	unconfirmed bool
}

// SetStanding records a new standing, and reports whether anything has changed.
func (n *Node) SetStanding(s Standing) (changed bool) {
	if s == (Standing{}) {
		n.wasCurrent = true
	}
	// A process that has just started cannot know whether the others were unreachable on its LAN.
	if !n.wasCurrent {
		s.Behind = true
	}
	changed = n.standing != s
	n.standing = s
	return changed
}

// Suspect reports whether the node may run an outdated configuration, for any reason.
func (n *Node) Suspect() bool { return n.MayBeOld || n.standing != Standing{} }

// SetUnconfirmed records whether the node lacks a quorum that confirms its pushed version. Unlike
// Standing.Apart, that also applies to a pair, and it affects only preemption.
func (n *Node) SetUnconfirmed(on bool) { n.unconfirmed = on }

// Unconfirmed reports whether the node cannot ask the others if it has missed a change.
func (n *Node) Unconfirmed() bool { return n.MayBeOld || n.unconfirmed }

// MayPreempt reports whether all instances of the node may take addresses from a working holder.
func (n *Node) MayPreempt() bool { return !n.standing.Outdated && !n.standing.Outside }
