package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A node that is cut off from the network of its bind address keeps its leases over other LANs. That is
// right if the whole network has failed. But if the other voters still hear each other there, so do the
// clients, and this node must leave them to a backup. Each promise says which of the two it is.

const (
	// bindHeardFor is how long a datagram at a bind address counts. Idle members ping about once a second.
	bindHeardFor = 2 * time.Second
	// minBindSilence is the least time for which a voter must contradict this node. It exceeds bindHeardFor,
	// because a voter needs that long to notice the failure of the whole network.
	minBindSilence = bindHeardFor + 200*time.Millisecond
	// maxPromiseGap exceeds the time between two renewals. A longer gap is a stall or an outage of all paths.
	maxPromiseGap = 2 * lease.MaxDuration / lease.Renewals
)

// bindDoubt spans the promises that have arrived only on LANs, from a voter that hears a majority at its bind address.
type bindDoubt struct{ since, last vrrp.Instant }

// hearsMajorityAtBind reports whether a majority of the voters has been heard lately at a bind address.
func (q *Quorum) hearsMajorityAtBind(now vrrp.Instant) bool {
	return q.holder.IsMajority(func(voter lease.NodeID) bool {
		p := q.link.Peer(voter)
		return voter == q.self || (p != nil && p.HeardAtBind() != 0 && now.Sub(p.HeardAtBind()) <= bindHeardFor)
	})
}

// watchBind takes a voter's answer, and revokes the groups whose clients this node no longer reaches.
func (q *Quorum) watchBind(now vrrp.Instant, p *peer, a *lease.Answer) {
	if q.bindSilence != 0 && q.hearsMajorityAtBind(now) {
		q.bindSilence = 0
	}
	if a.Session == 0 {
		return
	}
	doubt := &p.State.bindDoubt
	if !a.HearsMajority || p.HeardAtBind() >= doubt.since || now.Sub(doubt.last) > maxPromiseGap {
		doubt.since = now
	}
	doubt.last = now
	if now.Sub(doubt.since) < minBindSilence || q.hearsMajorityAtBind(now) {
		return
	}
	if q.bindSilence == 0 {
		q.bindPorts = nil
		for _, dev := range q.link.BindDevs() {
			q.bindPorts = append(q.bindPorts, q.lan.Port(dev))
		}
	}
	q.bindSilence = max(q.bindSilence, now.Sub(doubt.since))
	for _, g := range q.groups {
		if g != nil && g.holds() && !q.holdOnMeshLoss && q.isCutOffFromClients(g) {
			q.router.Enqueue(&vrrp.Revoke{Instance: g.instances[0].ID, Code: reasoncode.LeaseLost, Reason: cutOffText})
		}
	}
}

const cutOffText = "this node is cut off from its clients' network, where the other voters still reach each other"

// isCutOffFromClients reports whether a group has clients on the network of a bind address, from which this node
// alone has been cut off for as long as the group's lease lasts.
func (q *Quorum) isCutOffFromClients(g *leaseGroup) bool {
	if q.bindSilence < max(g.long, minBindSilence) {
		return false
	}
	return slices.ContainsFunc(g.instances, func(in *instance) bool {
		return slices.ContainsFunc(in.settings.Own, func(a lanprobe.OwnAddress) bool {
			dev := a.Dev
			if dev == "" || q.links[dev].NoARP { // such as lo
				dev = in.dev()
			}
			return slices.Contains(q.bindPorts, q.lan.Port(dev))
		})
	})
}
