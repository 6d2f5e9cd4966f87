package consensus

import "time"

// A node without bootstrap_expect adopts that of the others while they are too few to form a cluster.
// So a cluster of invited and listed nodes forms again after a restore.

// adoptionDelay lets nodes that start together find each other first. A surplus voter that appears
// while the others agree can make them form two clusters.
const adoptionDelay = 3 * time.Second

// sizeToForm returns the bootstrap_expect that this node uses and gossips while it has no state. The
// caller holds n.forms.
func (n *Node) sizeToForm(self *Peer) int {
	if n.cfg.BootstrapExpect > 0 {
		return n.cfg.BootstrapExpect
	}
	size := unreachedSize(self, n.members())
	switch {
	case size == 0:
		n.neededSince = time.Time{}
	case n.neededSince.IsZero():
		n.neededSince = time.Now()
	case time.Since(n.neededSince) >= adoptionDelay:
		return size
	}
	return 0
}

// unreachedSize returns the size for which the other nodes without state lack voters, or 0 if this node
// cannot help them or they are enough.
func unreachedSize(self *Peer, peers []Peer) int {
	if !self.Role.votes() {
		return 0
	}
	size, voters := 0, map[int]int{}
	for _, p := range peers {
		if p.Alive && p.UUID != self.UUID && p.Role.votes() && p.Local.ClusterID == Blank {
			size = max(size, p.Local.Expect)
			voters[p.Local.Expect]++
		}
	}
	if voters[size] >= size {
		return 0
	}
	return size
}
