package consensus

import "time"

// A node without bootstrap_expect adopts that of the others while they are too few to form a cluster.
// So does a node whose own size has too few voters. A cluster of invited and listed nodes thus forms again
// after a restore.

// adoptionDelay lets nodes that start together find each other first. A surplus voter that appears
// while the others agree can make them form two clusters.
const adoptionDelay = 3 * time.Second

// sizeToForm returns the bootstrap_expect that this node uses and gossips while it has no state. The
// caller holds n.forms.
func (n *Node) sizeToForm(self *Peer) int {
	own, peers := n.cfg.BootstrapExpect, n.members()
	size := unreachedSize(self, peers)
	if own > 0 && !mayRaise(self, peers, own, size) {
		size = 0
	}
	switch {
	case size == 0:
		n.neededSince = time.Time{}
	case n.neededSince.IsZero():
		n.neededSince = time.Now()
	case time.Since(n.neededSince) >= adoptionDelay:
		return size
	}
	return own
}

// mayRaise reports whether the voters without state are enough for a larger size, while too few of them state
// this node's own.
func mayRaise(self *Peer, peers []Peer, own, larger int) bool {
	all, agreeing := 1, 1
	for _, p := range peers {
		if isBlankVoter(self, &p) {
			all++
			if p.Local.Expect == own {
				agreeing++
			}
		}
	}
	return agreeing < own && own < larger && larger <= all
}

// isBlankVoter reports whether p is another live node that could form a cluster.
func isBlankVoter(self, p *Peer) bool {
	return p.Alive && p.UUID != self.UUID && p.Role.votes() && p.Local.ClusterID == Blank
}

// unreachedSize returns the size for which the other nodes without state lack voters, or 0 if this node
// cannot help them or they are enough.
func unreachedSize(self *Peer, peers []Peer) int {
	if !self.Role.votes() {
		return 0
	}
	size, voters := 0, map[int]int{}
	for _, p := range peers {
		if isBlankVoter(self, &p) {
			size = max(size, p.Local.Expect)
			voters[p.Local.Expect]++
		}
	}
	if voters[size] >= size {
		return 0
	}
	return size
}
