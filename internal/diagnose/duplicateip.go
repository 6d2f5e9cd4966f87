package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// sightings returns the unexpected replies that reachable nodes have got for the addresses, with times
// by the queried node's clock.
func (r *router) sightings(now time.Time) (out []status.Stranger) {
	for _, v := range r.views {
		for _, x := range v.node.Strangers {
			isAnyMember := !x.Twice && slices.Contains(v.node.VirtualMACs, x.MAC)
			if v.node.Live && !isAnyMember && x.Instance == v.inst.Name && v.inst.Place(x.Address) >= 0 {
				x.Node = cmp.Or(x.Node, r.ownerOf(x.MAC, v.node))
				x.First, x.Last = localTime(v.node, x.First, now), localTime(v.node, x.Last, now)
				out = append(out, x)
			}
		}
	}
	return out
}

// cutOffMember returns the unreachable member that was sighted, or nil.
func (r *router) cutOffMember(x *status.Stranger) *view {
	at := slices.IndexFunc(r.views, func(v *view) bool { return v.node.Name == x.Node && mayBeCutOff(v.node) })
	if at < 0 || x.Twice {
		return nil
	}
	return r.views[at]
}

// addAnsweringHolders adds the unreachable members that have replied for an address since the latest
// takeover. ARP passes most firewalls.
func (r *router) addAnsweringHolders(h *holders, youngest time.Duration, now time.Time) {
	sightings := slices.DeleteFunc(r.sightings(now), func(x status.Stranger) bool { return r.cutOffMember(&x) == nil })
	var takeover time.Time
	if youngest >= 0 {
		takeover = now.Add(-youngest)
	}
	for _, x := range sightings {
		v := r.cutOffMember(&x)
		isSuccessor := func(o status.Stranger) bool { return o.Node != x.Node && o.First.After(x.Last) }
		isReplaced := x.Last.Before(takeover) || slices.ContainsFunc(sightings, isSuccessor)
		// Both signs are about the cluster's network. A reply may have come from another one.
		isSilent := v.node.Signs.LAN == status.Silent || v.node.Signs.DownLink != ""
		mayBeGone := isSilent && youngest < 0
		if !isReplaced && !mayBeGone && !slices.Contains(h.names, x.Node) {
			h.names = append(h.names, x.Node)
			h.answering = append(h.answering, v)
			h.first = cmp.Or(h.first, v)
		}
	}
}

// duplicateIPs merges the nodes' sightings, and drops those of machines that turned out to be
// holders, or may be.
func (r *router) duplicateIPs(in *Input) []status.Stranger {
	var out []status.Stranger
	for _, x := range r.sightings(in.Now) {
		if r.isHolder(&x) || r.cutOffMember(&x) != nil {
			continue
		}
		if slices.ContainsFunc(r.rivals, func(o rival) bool { return o.node.Name == x.Node && o.address == x.Address }) {
			continue // a second holder, which has its own alarm
		}
		if x.Node != "" && (x.Last.Before(r.since) || r.heldAt(x.Node, x.Last, in.Now)) {
			continue // a member that held it then
		}
		if r.mayBeMoving(&x, in) {
			continue
		}
		at := slices.IndexFunc(out, func(o status.Stranger) bool { return o.Address == x.Address && o.MAC == x.MAC })
		if at < 0 {
			out = append(out, x)
			continue
		}
		if x.First.Before(out[at].First) {
			out[at].First = x.First
		}
		out[at].Last = later(out[at].Last, x.Last)
	}
	if r.mayBeUnknownHolder(out, in) {
		return nil
	}
	return out
}

// mayBeMoving reports whether a change of the configuration, which the nodes apply at different times, may
// explain a sighting of a reachable member.
func (r *router) mayBeMoving(x *status.Stranger, in *Input) bool {
	member := &in.Self
	if at := slices.IndexFunc(in.Others, func(n status.Node) bool { return n.Name == x.Node }); at >= 0 {
		member = &in.Others[at]
	}
	if x.Twice || x.Node == "" || member.Name != x.Node || !member.Live {
		return false
	}
	holdsNow := slices.ContainsFunc(member.Instances, func(i ipc.InstanceStatus) bool { return i.IsMaster() && i.Place(x.Address) >= 0 })
	isHeldHere := slices.ContainsFunc(r.holding(), func(v *view) bool { return v.inst.Place(x.Address) >= 0 })
	isObserverLate := holdsNow && !isHeldHere
	return isObserverLate || x.Last.Sub(x.First) < status.LateMoveTime
}

// mayBeUnknownHolder reports whether all sightings are of one machine that cannot be told from an
// unreachable member, whose MAC address has been unknown since a restart.
func (r *router) mayBeUnknownHolder(list []status.Stranger, in *Input) bool {
	if r.held != status.ByUnknown || len(list) == 0 {
		return false
	}
	mac := list[0].MAC
	isOneMachine := !slices.ContainsFunc(list, func(x status.Stranger) bool { return x.MAC != mac })
	return isOneMachine && len(in.unheardCandidates()) > 0
}

// ownerOf returns the node, other than the observer, that has a MAC address, or "".
func (r *router) ownerOf(mac string, heard *status.Node) string {
	for _, v := range r.views {
		if v.node != heard && slices.Contains(v.node.MACs, mac) {
			return v.node.Name
		}
	}
	return ""
}

// heldAt reports whether a node that has since released the router held it at, or shortly before,
// an instant. For an unreachable node the time at which it became a backup is used.
func (r *router) heldAt(node string, at, now time.Time) bool {
	return slices.ContainsFunc(r.views, func(v *view) bool {
		left := v.inst.Left
		if !v.node.Live && v.inst.IsBackup() {
			left = v.inst.Since
		}
		return v.node.Name == node && !left.IsZero() && at.Before(localTime(v.node, left, now).Add(probeRoundTime))
	})
}

const probeRoundTime = 4 * time.Second // how long a round of probes takes

func (r *router) isHolder(x *status.Stranger) bool {
	return !x.Twice && slices.ContainsFunc(r.holding(), func(v *view) bool { return v.node.Name == x.Node || slices.Contains(v.node.MACs, x.MAC) })
}

func (c *alarmList) duplicateIP(i *status.Instance, x *status.Stranger, r *router, in *Input) {
	now := in.Now
	severity := phrase.Either(now.Sub(x.First) < r.gracePeriod(), status.Warning, status.Critical)
	machine := x.MAC
	switch {
	case x.Twice:
		machine = "a second machine with the holder's MAC address " + x.MAC
	case x.Node != "":
		machine = x.Node + " (" + x.MAC + ")"
	}
	verb, holder := "also answers", "held by "+i.Owner
	if i.Owner == "" {
		verb, holder = "answers", "held by no node"
	}
	fix := "Find the machine in the switch's MAC table"
	if in.Cluster == "" && r.self != nil { // no member can say whether it is a second master
		fix = "If it is another router of " + i.Name + ", the adverts are filtered, so allow " + in.advertTransport(r.self) +
			" in the firewalls of both hosts. Otherwise find the machine in the switch's MAC table"
	}
	if in.hasDirectServers(i.Name, x.Address) {
		fix += ". " + hideAddressFix(x.Address)
	} else {
		fix += " and remove the address from it"
	}
	if in.IsOutside {
		fix = "That may be the real holder, because " + in.Self.Name + " is outside its cluster"
	}
	a := c.add(status.OfStranger, i.Name, "Duplicate IP: %s %s for %s (%s, %s). %s", machine, verb, x.Address, i.Name, holder, fix).
		because(status.CauseDuplicateIP).of(x.Address).as(severity).
		about(reasoncode.DuplicateIP, "")
	if now.Sub(x.Last) > transient { // probes are infrequent, so it may be gone
		a.At = x.Last
	}
}
