package sim

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// Every search ends with faults that never heal. Each address that some healthy node may hold under its
// policy must then be served within recoveryBound, and stay served.

const (
	// recoveryWatch is how long an address must stay served.
	recoveryWatch = 10 * time.Second
	// maxHandover is the longest gap of a planned move meanwhile, such as a preemption with a distant witness.
	maxHandover = 600 * time.Millisecond
)

// recoveryBound is counted from the last change of the faults. Voters that have rebooted together need
// newVoters. A holder that is cut from the LAN needs two VRRP timeouts of up to four intervals.
func (c *Cluster) recoveryBound() time.Duration {
	var interval time.Duration
	for _, n := range c.nodes {
		for _, in := range n.VRRP.Router.Instances {
			interval = max(interval, in.AdvertInterval)
		}
	}
	return newVoters + 8*interval
}

// lastingFaults injects a few faults in quick succession, of which about half never end.
func lastingFaults(t testing.TB, c *Cluster, rnd *rand.Rand) (story []string) {
	apply := func(text string, pause time.Duration) {
		story = append(story, text)
		suffer(t, c, text)
		pass(t, c, time.Duration(rnd.Int64N(int64(pause))))
	}
	if isPowerCut := rnd.IntN(4) == 0; isPowerCut {
		apply("all die", time.Second)
		for _, k := range rnd.Perm(len(c.nodes))[rnd.IntN(2):] { // one may stay off
			if name := c.nodes[k].Name; rnd.IntN(2) == 0 { // its port is late
				apply(fmt.Sprintf("%s cut off for %dms", name, 1+rnd.IntN(6000)), 1)
			}
			apply(c.nodes[k].Name+" starts", 4*time.Second)
		}
	}
	for range 1 + rnd.IntN(3) {
		n := c.nodes[rnd.IntN(len(c.nodes))]
		kinds := slices.Clone(onMesh)
		if n.conditions()[checkID] {
			kinds = append(kinds, checkFails, checkFails, checkFails)
		}
		text := n.Name + " " + kinds[rnd.IntN(len(kinds))]
		if rnd.IntN(3) == 0 {
			text += fmt.Sprintf(" for %dms", 1+rnd.IntN(4000))
		}
		apply(text, 3*time.Second)
	}
	pass(t, c, 6*time.Second) // the temporary ones end
	return story
}

func (n *node) isRunning() bool { return n.process != nil && n.process.frozen <= n.cluster.now }

// reachesClients reports whether the node's port and service work.
func (n *node) reachesClients() bool { return n.up && n.unplugged == 0 && len(n.down) == 0 }

// hasMajority reports whether most voters run and can exchange datagrams with the node.
func (n *node) hasMajority() bool {
	c := n.cluster
	var voters, reached int
	for _, v := range c.nodes {
		if !v.Mesh || v.Observer {
			continue
		}
		voters++
		if v.isRunning() && c.routes.mesh[n.id][v.id]+c.routes.mesh[v.id][n.id] == 0 {
			reached++
		}
	}
	return 2*reached > voters
}

// couldServe reports whether the node is healthy, and its policy lets it hold the address.
func (n *node) couldServe(a netip.Addr) bool {
	return n.has(a) && n.isRunning() && n.reachesClients() && (!n.leases(a) || n.hasMajority())
}

// longestOutage returns the longest time since from in which no node served the clients of an address.
func (c *Cluster) longestOutage(a netip.Addr, from time.Duration) (longest time.Duration) {
	for _, x := range c.Tenures() {
		serves := func(n *node) bool { return n.Name == x.Node && n.reachesClients() }
		if x.Address == a && slices.ContainsFunc(c.nodes, serves) {
			longest = max(longest, x.From-from)
			from = max(from, x.To)
		}
	}
	return max(longest, c.now-from)
}

// searchRecovery continues a run that has found nothing, and returns its own finding, or "". It is no part of
// the recorded wire.
func searchRecovery(t testing.TB, c *Cluster, found string) string {
	return searchRecoveryOf(t, c, c.Addresses(), found)
}

// searchRecoveryOf is searchRecovery for some of the addresses.
func searchRecoveryOf(t testing.TB, c *Cluster, addresses []netip.Addr, found string) string {
	if found != "" || c.opt.Wire != nil {
		return found
	}
	c.Calm()
	// The clients come through a gateway. Without one, nothing says which side of a cut has them.
	c.opt.Gateways, c.opt.Unrouted = true, false
	c.opt.Backends = false // they need the subnet of onLink
	earlier := len(c.Forbidden())
	story := lastingFaults(t, c, rand.New(rand.NewPCG(c.opt.Seed, 11)))
	pass(t, c, c.recoveryBound()+recoveryWatch)
	if overlaps := c.Forbidden(); len(overlaps) > earlier {
		return "two holders: " + overlaps[earlier].String()
	}
	for _, a := range addresses {
		able := slices.IndexFunc(c.nodes, func(n *node) bool { return n.couldServe(a) })
		if outage := c.longestOutage(a, c.now-recoveryWatch); able >= 0 && outage > maxHandover {
			return fmt.Sprintf("no recovery: %s is unserved for %v although %s could serve, after %q", a, outage, c.nodes[able].Name, story)
		}
	}
	return ""
}
