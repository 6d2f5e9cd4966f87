package fencing

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Another cluster on the LAN may use the same VRID for other addresses; 51 is in every tutorial. By
// the RFC, the side with the lower priority would stay backup for ever, and its addresses would be
// dead. So the adverts of a foreign router are ignored, unless it may hold one of this instance's
// addresses after all: one that adverts do not list, or one that is shared while a configuration
// change spreads.
//
// A router is foreign if it is not a member of the mesh, and has not advertised any of the
// instance's addresses for peerFor. Senders lists the routers that are obeyed, and ForeignRouters
// the foreign ones.

// ObeyReason says why the adverts of a foreign router count like those of a peer.
type ObeyReason uint8

// The reasons to obey a foreign router.
const (
	Ignored       ObeyReason = iota // there is none, and its adverts are dropped
	SameMAC                         // with use_vmac both would have the same MAC address
	SameLinkLocal                   // its link-local address is also the instance's
	DuplicateIP                     // it replies for an address of the instance
	CannotProbe                     // the LAN cannot be probed for a duplicate IP
)

// ForeignRouter is a router of another cluster that uses an instance's VRID.
type ForeignRouter struct {
	Source    netip.Addr
	Priority  uint8
	Addresses []netip.Addr
	At        vrrp.Instant // of its last advert
	Obey      ObeyReason
}

// foreignRouter adds the parts of the last advert that are needed to process it again.
type foreignRouter struct {
	ForeignRouter
	list     []byte // the addresses, as in its adverts
	interval time.Duration
}

const (
	// peerFor is how long a router counts as a peer after it last advertised an address of the
	// instance. A configuration change may take that long to reach all nodes.
	peerFor = 10 * time.Minute
	// foreignFor is how long a silent foreign router is still listed.
	foreignFor        = 30 * time.Second
	maxForeignRouters = 8
)

// live reports whether the router still advertises as a master.
func (x *foreignRouter) live(now vrrp.Instant) bool {
	return x.Priority != 0 && now.Sub(x.At) < 3*x.interval+time.Second
}

// isIgnoredMaster reports whether the router's adverts are ignored although it is a master.
func (x *foreignRouter) isIgnoredMaster(now vrrp.Instant) bool {
	return x.Obey == Ignored && x.live(now)
}

// wouldWaitFor reports whether plain VRRP would keep the instance a backup beside this priority.
func (in *instance) wouldWaitFor(priority uint8) bool {
	return priority >= in.Priority || in.Config.NoPreempt || in.Config.PreemptDelay > 0
}

// isForeign reports whether an advert that lists other addresses comes from a foreign router.
func (gd *Guard) isForeign(now vrrp.Instant, in *instance, shared packet.Shared, source netip.Addr) bool {
	return shared != packet.SharedAny && !gd.link.IsMemberSource(source) && !slices.ContainsFunc(in.Senders, func(h senders.Advert) bool {
		return h.Wire == vrrp.LAN && h.Source == source && h.SharedAt != 0 && now.Sub(h.SharedAt) < peerFor
	})
}

// handleForeignAdvert records the advert of a foreign router, and reports whether to obey it.
func (gd *Guard) handleForeignAdvert(now vrrp.Instant, in *instance, a *packet.Advert, shared packet.Shared, source netip.Addr) bool {
	x := in.foreignRouter(source)
	if x == nil || !bytes.Equal(x.list, a.Addresses) {
		x = in.addForeign(now, a, source)
		if x == nil {
			return false
		}
		gd.reportForeign(in, x)
	}
	if x.At != 0 && !x.live(now) {
		in.probes.ForgetDupCheck() // it is back, and may have taken any address
	}
	x.Priority, x.At, x.interval = a.Priority, now, a.Interval
	switch {
	case in.settings.VirtualMAC:
		x.Obey = SameMAC
	case shared == packet.SharedLink:
		x.Obey = SameLinkLocal
	case !gd.lan.prober.CanCheckDuplicates(in.probes):
		x.Obey = CannotProbe
	case x.Obey != DuplicateIP:
		x.Obey = Ignored
	}
	if in.State == vrrp.Backup && x.Obey == Ignored && a.Priority > 0 && in.wouldWaitFor(a.Priority) {
		gd.router.Enqueue(&vrrp.Doubted{Instance: in.ID, Until: now.Add(3*a.Interval + time.Second)})
	}
	// A foreign master that shares an address has added it by now, or will right after this advert.
	mayConflict := x.Obey == DuplicateIP || x.Obey == Ignored && in.State == vrrp.Active
	if mayConflict && in.probes.IsDupCheckDue(now) {
		gd.checkDuplicates(now, in)
	}
	return x.Obey != Ignored
}

func (in *instance) foreignRouter(source netip.Addr) *foreignRouter {
	for n := range in.foreign {
		if in.foreign[n].Source == source {
			return &in.foreign[n]
		}
	}
	return nil
}

// addForeign records a new foreign router, or one with new addresses. It returns nil if the list is
// full.
func (in *instance) addForeign(now vrrp.Instant, a *packet.Advert, source netip.Addr) *foreignRouter {
	in.foreign = slices.DeleteFunc(in.foreign, func(x foreignRouter) bool {
		return x.Source == source || now.Sub(x.At) > foreignFor
	})
	if len(in.foreign) == maxForeignRouters {
		return nil
	}
	x := foreignRouter{list: bytes.Clone(a.Addresses)}
	x.Source, x.Addresses = source, a.List()
	in.foreign = append(in.foreign, x)
	in.probes.ForgetDupCheck()
	return &in.foreign[len(in.foreign)-1]
}

func (gd *Guard) reportForeign(in *instance, x *foreignRouter) {
	var list []string
	for _, a := range x.Addresses {
		list = append(list, a.String())
	}
	gd.log.Warn("another cluster uses this virtual_router_id", "instance", in.Config.Name, "vrid", in.Config.Key.VRID, "from", x.Source, "addresses", list)
	gd.host.Event(reasoncode.VRIDConflict, in.ID, fmt.Sprintf("%s uses virtual_router_id %d too, for %s. Give this instance another virtual_router_id on all its nodes.",
		x.Source, in.Config.Key.VRID, strings.Join(list, ", ")))
}

// reclassifyForeign is called after a reload has changed an instance. A foreign router that now
// shares an address becomes a peer, and its last advert counts at once.
func (gd *Guard) reclassifyForeign(now vrrp.Instant, in *instance) {
	for _, x := range slices.Clone(in.foreign) {
		a := packet.Advert{Family: in.family(), Addresses: x.list}
		if in.Shares(&a) != packet.SharedAny {
			continue
		}
		in.foreign = slices.DeleteFunc(in.foreign, func(o foreignRouter) bool { return o.Source == x.Source })
		if x.live(now) {
			in.Record(senders.Advert{Wire: vrrp.LAN, Source: x.Source, Priority: x.Priority, At: x.At, SharedAt: now})
			gd.redeliver(now, in, &x)
		}
	}
}

// redeliver passes a foreign router's last advert to the Router, as if it had just arrived.
func (gd *Guard) redeliver(now vrrp.Instant, in *instance, x *foreignRouter) {
	gd.router.Deliver(now, in.Instance, speaker.Advert{Wire: vrrp.LAN, Source: x.Source, Priority: x.Priority, Interval: x.interval})
}

// ForeignRouters returns the routers of other clusters that have lately used an instance's VRID.
func (gd *Guard) ForeignRouters(id vrrp.InstanceID) (out []ForeignRouter) {
	now := gd.loop.Now()
	for _, x := range gd.instances.lookup(id).foreign {
		if now.Sub(x.At) < foreignFor {
			out = append(out, x.ForeignRouter)
		}
	}
	return out
}

// hasOutsider reports whether a router outside the cluster uses the instance's VRID.
func (gd *Guard) hasOutsider(now vrrp.Instant, in *instance) bool {
	hasForeign := slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.live(now) })
	return hasForeign || in.Senders.HasOutsider(now, gd.link.IsMemberSource)
}
