package outdated

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

const (
	// OutageTime is how long a link must be down or silent before the other nodes give this one up.
	OutageTime = 5 * time.Second
	// RejoinTime is how long a node may need to find the others again after its link has returned.
	RejoinTime = 15 * time.Second
	// checkInterval is the least time between two routine checks of a holder. Each instance of the
	// node adds checkIntervalPerInstance.
	checkInterval            = time.Second
	checkIntervalPerInstance = 10 * time.Millisecond
)

// Instance is the state of one VRRP instance. The zero value is ready for use.
type Instance struct {
	// Leased is set if the instance needs a lease. The voters then decide who holds it, so it makes
	// no difference whether the node is outside its cluster.
	Leased bool
	// Unprobed is set if no probe can show who has the instance's addresses.
	Unprobed bool

	// yielded is set once the instance has released its addresses to another host. It is cleared
	// when the node is current again.
	yielded bool
	// missedChange is set if most members were unreachable on the LAN while the node was Apart, so
	// they could have agreed on a change without it. It implies Standing.Apart.
	missedChange bool
	// cutOff is set if most members were unreachable on the LAN during the last check.
	cutOff bool
	// rivalSince is when another holder first replied after the node was cut off; 0: none has.
	rivalSince vrrp.Instant
	// downSince is when the link went down; 0: it is up.
	downSince vrrp.Instant
	// rejoinBy is RejoinTime after the link last returned; 0: it was never down.
	rejoinBy vrrp.Instant
	// holderFails is the last value of SetHolderFails.
	holderFails bool
	vacancy     vacancy
}

// SetHolderFails records the result of Holder.Fails.
func (i *Instance) SetHolderFails(on bool) { i.holderFails = on }

// MayPreempt reports whether the instance may take its addresses from a working holder.
func (i *Instance) MayPreempt(n *Node) bool {
	// Without probes, two nodes that refuse each other have only their priorities.
	usesPriorities := n.standing.Disputed && i.Unprobed
	return !n.standing.Outdated && (!i.IsOutside(n) || usesPriorities)
}

// IsExempt reports whether the instance preempts even if Node.MayPreempt is false.
func (i *Instance) IsExempt(n *Node) bool {
	return i.holderFails || (i.MayPreempt(n) && !n.MayPreempt())
}

// YieldsToAnyHost reports whether the instance also yields to hosts that are not members of the mesh.
func (i *Instance) YieldsToAnyHost(n *Node) bool { return n.MayBeOld || i.IsOutside(n) }

// PreemptsFreely reports whether no doubt about the node's configuration holds a preemption back.
func (i *Instance) PreemptsFreely(n *Node) bool {
	isCurrent := i.MayPreempt(n) && !n.Unconfirmed()
	return isCurrent || i.holderFails
}

// NodeChanged drops the suspicions that no longer apply after a change of the Node.
func (i *Instance) NodeChanged(n *Node) {
	i.yielded = i.yielded && n.Suspect()
	i.missedChange = i.missedChange && n.standing.Apart
}

// SetLink records whether the instance's interface is up.
func (i *Instance) SetLink(now vrrp.Instant, n *Node, up bool) {
	switch {
	case !up && i.downSince == 0:
		i.downSince = now
	case up && i.downSince != 0:
		if now.Sub(i.downSince) >= OutageTime {
			i.LANWasDown(n)
		}
		i.downSince = 0
		i.rejoinBy = now.Add(RejoinTime)
	}
}

// IsRejoining reports whether a preemption has to wait, because the node is about to learn what it
// has missed while the instance's link was down.
func (i *Instance) IsRejoining(now vrrp.Instant, n *Node) bool {
	return n.Unconfirmed() && now < i.rejoinBy
}

// LANWasDown records an outage of the LAN. If the node had no majority either, the others may have
// agreed on anything in the meantime.
func (i *Instance) LANWasDown(n *Node) { i.missedChange = i.missedChange || n.standing.Apart }

// Yields reports whether the instance would yield to another holder. If so, it has to probe its
// addresses before a takeover.
func (i *Instance) Yields(n *Node) bool {
	return i.YieldsToAnyHost(n) || n.standing.Behind || i.missedChange
}

// WatchesRival reports whether another holder has replied, and the instance is waiting for its advert.
func (i *Instance) WatchesRival() bool { return i.rivalSince != 0 }

// NextCheck returns when a holder has to probe its addresses again. lastCheck is when the previous
// check ended, and instances is how many the node has.
func (i *Instance) NextCheck(lastCheck vrrp.Instant, advertInterval time.Duration, instances int) vrrp.Instant {
	soon := lastCheck.Add(checkInterval)
	if advertDue := i.rivalSince.Add(advertInterval); i.WatchesRival() && advertDue > lastCheck {
		return min(advertDue, soon)
	}
	return soon.Add(time.Duration(instances) * checkIntervalPerInstance)
}

// Responder is a host that has replied for an address of the instance.
type Responder struct {
	// Proxy is set if the host also replies for an address that nobody has.
	Proxy bool
	// Member is set if its MAC address is that of a mesh member.
	Member bool
	// Unidentifiable is set if the MAC address cannot tell whether it is a member: it is a virtual
	// one, or was seen on an interface without adverts.
	Unidentifiable bool
	// Advertises is the result of Instance.HearsAdverts for the host.
	Advertises bool
}

// IsRival reports whether a responder is another holder to which the instance has to yield.
func (i *Instance) IsRival(n *Node, r Responder) bool {
	if r.Proxy || r.Advertises || !i.Yields(n) {
		return false
	}
	return i.YieldsToAnyHost(n) || r.Member || r.Unidentifiable
}

// Adverts is what the instance has received.
type Adverts struct {
	Senders  senders.Table
	Interval time.Duration
	// UDP is set if adverts travel by the peer link only, where their addresses are not compared.
	UDP bool
}

// HearsAdverts reports whether the host that replies for address also advertises it, so that VRRP's
// priorities settle the conflict. sources are the host's own addresses; if none is known, any sender
// counts.
//
// Adverts that queued up during a stall of this process look fresh, but only for two intervals. Once
// the instance has yielded, adverts no longer count: the other host kept the address although this
// node was master, so it does not understand this node's adverts.
func (i *Instance) HearsAdverts(now vrrp.Instant, heard Adverts, address netip.Addr, sources []netip.Addr) bool {
	if i.yielded {
		return false
	}
	return slices.ContainsFunc(heard.Senders, func(a senders.Advert) bool {
		fromHost := len(sources) == 0 || slices.Contains(sources, a.Source)
		listsAddress := a.Wire == vrrp.LAN && (a.SameAddresses || slices.Contains(a.Addresses, address))
		isMaster := a.Priority > 0 && now.Sub(a.At) < 2*heard.Interval
		return fromHost && (listsAddress || heard.UDP) && isMaster
	})
}

// Check is the result of probing the instance's addresses.
type Check struct {
	// Replied is set if any host has replied, first at RepliedAt.
	Replied   bool
	RepliedAt vrrp.Instant
	// Rival is set if IsRival is true for one of those hosts.
	Rival bool
	// CutOff is set if at least half of the members on the LAN, this node included, are unreachable.
	CutOff bool
	// Active is set if the instance is master.
	Active         bool
	AdvertInterval time.Duration
	// DownAdverts is how many adverts a backup misses before it takes over.
	DownAdverts int
	// LastAdvert is when the latest advert of any router arrived; 0: none has.
	LastAdvert vrrp.Instant
}

// Checked takes the result of a check, and reports whether the instance must leave its addresses to
// another host: a master releases them, and a backup does not take over.
func (i *Instance) Checked(now vrrp.Instant, n *Node, c Check) (yield bool) {
	if !c.Replied && c.CutOff {
		i.LANWasDown(n)
	}
	if i.letsMembersGoFirst(now, n, c) {
		return true
	}
	rivalSeenWithin := func(d time.Duration) bool { return i.WatchesRival() && now.Sub(i.rivalSince) < d }

	if !n.Suspect() || !c.Rival {
		if c.CutOff && rivalSeenWithin(2*c.AdvertInterval) {
			// The LAN was only interrupted. The rival gets no new grace period when it is back.
			i.cutOff = false
			return false
		}
		i.cutOff = c.CutOff
		i.rivalSince = 0
		return false
	}

	// When a partition heals, the other master may run our configuration. Wait one advert interval
	// before yielding.
	switch {
	case !c.Active:
		return true
	case i.cutOff:
		i.cutOff = false
		i.rivalSince = c.RepliedAt
		return false
	case rivalSeenWithin(c.AdvertInterval):
		return false
	}
	i.yielded = true
	return true
}
