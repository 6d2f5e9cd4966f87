package override

import (
	"slices"
	"strings"
)

// likenesses are the rules for recognising a virtual router on another node, the strictest first.
// Names are local to a node, a gateway may use one VRID on all its LANs, and an operator may be
// changing a VRID or an address one node at a time. If both differ, the name is a coincidence.
var likenesses = []func(a, b *Instance) bool{
	func(a, b *Instance) bool { return a.hasIDOf(b) && a.sharesAddress(b) },
	func(a, b *Instance) bool { return a.hasIDOf(b) && a.Name == b.Name },
	func(a, b *Instance) bool { return a.sharesAddress(b) },
	func(a, b *Instance) bool { return a.hasIDOf(b) && (!a.hasUniqueAddress() || !b.hasUniqueAddress()) },
	func(a, b *Instance) bool { return a.Name == b.Name && (!a.hasUniqueAddress() || !b.hasUniqueAddress()) },
}

func (i *Instance) hasIDOf(other *Instance) bool {
	return i.Family == other.Family && i.VRID == other.VRID
}

func (i *Instance) sharesAddress(other *Instance) bool {
	return slices.ContainsFunc(i.VIPs, func(vip string) bool { return isUnique(vip) && slices.Contains(other.VIPs, vip) })
}

func (i *Instance) hasUniqueAddress() bool { return slices.ContainsFunc(i.VIPs, isUnique) }

// isUnique reports whether an address identifies a virtual router. A link-local one may be on every LAN.
func isUnique(vip string) bool { return !strings.HasPrefix(vip, "fe80:") }

// Named returns the node's instances with the given names, or nil if it lacks one.
func (n *Node) Named(names []string) (routers []Instance) {
	for _, name := range names {
		at := slices.IndexFunc(n.Instances, func(i Instance) bool { return i.Name == name })
		if at < 0 {
			return nil
		}
		routers = append(routers, n.Instances[at])
	}
	return routers
}

// Match finds virtual routers on the node. It returns the node's own instances of them, and the names of
// the routers that it lacks. No instance counts for two routers.
func (n *Node) Match(routers []Instance) (own []Instance, missing []string) {
	isFound, isTaken := make([]bool, len(routers)), make([]bool, len(n.Instances))
	for _, isSame := range likenesses {
		for r := range routers {
			for i := 0; i < len(n.Instances) && !isFound[r]; i++ {
				if !isTaken[i] && isSame(&routers[r], &n.Instances[i]) {
					isFound[r], isTaken[i] = true, true
					own = append(own, n.Instances[i])
				}
			}
		}
	}
	for r := range routers {
		if !isFound[r] {
			missing = append(missing, routers[r].Name)
		}
	}
	return own, missing
}
