package lanmon

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// neighbourProbe is the state of probing the neighbours on one LAN.
type neighbourProbe struct {
	port      string
	probed    time.Time // the last attempt
	attempts  int
	responder netip.Addr // replied to the last probe
	replied   bool       // some host has replied to some probe
	misses    int        // probes in a row without a reply
	since     time.Time  // the first of them
	silent    bool       // the result
	// hosts and members are the candidates. They are kept while none replies, since the kernel forgets
	// such neighbours.
	hosts, members []netip.Addr
	listAt         time.Time // when they may be listed again
}

// pause returns how long after the last attempt the next one is due.
func (q *neighbourProbe) pause() time.Duration {
	switch {
	case q.responder.IsValid():
		return neighbourEvery
	case q.misses == 0: // there was nobody to probe
		return min(probeEvery*time.Duration(q.attempts), neighbourEvery)
	case !q.silent || q.misses < silentMisses:
		return 0
	}
	return probeEvery
}

// probe probes one neighbour and updates the result.
func (q *neighbourProbe) probe(iso *Isolation, snap *ipc.Snapshot, dev string, meshed bool) {
	if !q.responder.IsValid() && time.Now().After(q.listAt) {
		var hosts []netip.Addr
		cost := clock.ProcessorTime(func() { hosts, q.members = iso.neighboursOn(snap, dev) })
		if len(hosts) > 0 || q.misses == 0 {
			q.hosts = hosts
		}
		q.listAt = time.Now().Add(cost * listShare)
	}
	list := slices.Concat(q.hosts, q.members)
	if len(list) == 0 {
		q.misses, q.silent = 0, meshed // no member replies, and no other host is known
		return
	}
	target := cmp.Or(q.responder, list[q.misses%len(list)])
	r, err := iso.lan.Probe(iso.ctx, lan.Request{Dev: dev, Addr: target, Urgent: meshed && q.misses < silentMisses})
	switch {
	case err != nil || iso.lan.Support(lan.LAN{Dev: dev, Six: target.Is6()}) == lan.AllDropped:
		q.misses, q.silent = 0, false
	case r.Replied():
		q.responder, q.replied = target, true
		q.misses, q.silent = 0, false
	default:
		q.misses++
		if q.misses == 1 {
			q.since = r.Sent
		}
		q.responder = netip.Addr{}
		// The members are silent too, so one miss is enough as long as no neighbour has ever replied.
		suspected := meshed && !q.replied
		enough := q.misses >= min(silentMisses, len(list))
		q.silent = suspected || enough && (meshed || time.Since(q.since) >= minSilenceAlone)
	}
}

// neighboursOn lists the hosts to probe on a LAN: those that the kernel knows or that have sent
// adverts, and the members.
func (iso *Isolation) neighboursOn(snap *ipc.Snapshot, dev string) (hosts, members []netip.Addr) {
	for _, m := range iso.membersOn(snap, dev) {
		members = append(members, m.Addr())
	}
	if kernel, err := netif.New(iso.log); err == nil {
		defer kernel.Close()
		hosts, _ = kernel.Neighbours(dev)
	}
	for i := range xslices.Refs(snap.Instances) {
		for _, h := range i.Heard {
			a := h.SourceAddr()
			if a.IsValid() && h.Wire == ipc.WireLAN && len(hosts) < maxNeighbours && !slices.Contains(hosts, a) && lan.OnLink(snap, dev, a) {
				hosts = append(hosts, a)
			}
		}
	}
	hosts = slices.DeleteFunc(hosts, func(a netip.Addr) bool { return slices.Contains(members, a) })
	return hosts[:min(len(hosts), maxNeighbours)], members
}

// membersOn returns the addresses of the other members on a LAN, with the port of the mesh.
func (iso *Isolation) membersOn(snap *ipc.Snapshot, dev string) (list []netip.AddrPort) {
	gossip := iso.gossip()
	if gossip == nil {
		return nil
	}
	view := gossip.View()
	for _, n := range ringAfter(&view, view.Self) {
		if d, a := commonLAN(snap, n); d == dev && n.Status != mesh.Left {
			list = append(list, netip.AddrPortFrom(a, n.Addr.Port()))
		}
	}
	return list
}

// IsResolved reports whether the kernel knows the MAC address of a neighbour that it has just tried
// to reach. It returns true if the neighbour table cannot be read.
func IsResolved(log *slog.Logger, dev string, a netip.Addr) bool {
	kernel, err := netif.New(log)
	if err != nil {
		return true
	}
	defer kernel.Close()
	near, err := kernel.Neighbours(dev)
	return err != nil || slices.Contains(near, a)
}
