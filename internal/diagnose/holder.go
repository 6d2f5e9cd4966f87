package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// holders says who currently holds a virtual router.
type holders struct {
	held string // a value of Instance.Held
	// node names; a foreign router that holds alongside a member appears as its address
	names       []string
	first       *view         // the first member among them
	since       time.Time     // when first took over, by the queried node's clock; zero if unknown
	foreign     string        // address of a foreign router that is the only holder
	advertising *status.Node  // an unreachable node whose adverts are heard
	answering   []*view       // unreachable nodes that reply to probes of the addresses
	lasts       time.Duration // how long there has been no known holder, or more than one
	// foreignCoHolder is the address of a foreign router that holds alongside a member.
	foreignCoHolder string
	// alone is the queried node if it holds but gets no reply from anybody. It is either the last
	// node left or cut off.
	alone *status.Node
}

// findHolders trusts the reports of reachable nodes, and judges all others by their adverts.
func (r *router) findHolders(in *Input) holders {
	h := holders{held: status.ByNobody}
	youngest := r.addReportedHolders(&h, in)
	r.addAdvertisedHolder(&h, youngest, in.Now)
	r.addAnsweringHolders(&h, youngest, in.Now)
	switch {
	case len(h.names) > 1:
		h.held, h.lasts = status.ByTwo, max(youngest, 0)
	case len(h.names) == 1 || h.foreign != "":
		h.held = status.ByOne
	case slices.ContainsFunc(r.views, r.mayMissTheHolder), in.isDiscovering(), r.minorityText(in) != "":
		h.held, h.lasts = status.ByUnknown, r.vacantFor(in.Now)
	default:
		h.lasts = r.vacantFor(in.Now)
	}
	return h
}

// mayMissTheHolder reports whether a view is out of date, or that of a lone node in FAULT, which may
// be unable to hear the holder.
func (r *router) mayMissTheHolder(v *view) bool {
	return !v.current() || v.inst.IsFault() && len(r.views) == 1
}

// addReportedHolders adds the reachable nodes that say that they hold. It returns the time since the
// latest of their takeovers, or -1 if there is none.
func (r *router) addReportedHolders(h *holders, in *Input) (youngest time.Duration) {
	youngest = -1
	for _, v := range r.views {
		if !v.holds() || r.isFenced(v) {
			continue
		}
		if v.node == &in.Self && in.alone(v.inst.Interface) {
			h.alone = v.node
		}
		h.names = append(h.names, v.node.Name)
		if h.first == nil {
			h.first, h.since = v, localTime(v.node, v.inst.Since, in.Now)
		}
		if held := v.age(); youngest < 0 || held < youngest {
			youngest = held
		}
	}
	return youngest
}

// isFenced reports whether a master's lease has expired while another node has taken over, or may have.
// Otherwise the master is about to renew it, as after a short stall.
func (r *router) isFenced(v *view) bool {
	hasExpired := v.isLeased() && v.inst.PromisedMS < 0 && v.inst.LeaseMS == 0 && !v.inst.HoldsUnleased
	return hasExpired && (r.leasedElsewhere(v) || slices.ContainsFunc(r.views, func(x *view) bool { return mayBeCutOff(x.node) }))
}

// addAdvertisedHolder adds an unreachable node or a foreign router whose adverts have been heard
// since the latest takeover.
func (r *router) addAdvertisedHolder(h *holders, youngest time.Duration, now time.Time) {
	last, from := r.lastHeard()
	heardSinceTakeover := last != nil && (youngest < 0 || time.Duration(last.AgeMS)*time.Millisecond < youngest-sameMoment)
	switch {
	case !heardSinceTakeover || r.leasedElsewhere(from):
	case from == nil && len(h.names) == 0:
		h.foreign = last.Source
	case from == nil:
		h.names = append(h.names, last.Source)
		h.foreignCoHolder = last.Source
	default:
		h.names = append(h.names, from.node.Name)
		h.advertising = from.node
		if h.first != nil {
			return
		}
		h.first = from
		if from.inst.IsMaster() {
			h.since = localTime(from.node, from.inst.Since, now)
		}
	}
}

// holding returns the views of the holders.
func (r *router) holding() []*view {
	return slices.DeleteFunc(slices.Clone(r.views), func(v *view) bool { return !slices.Contains(r.names, v.node.Name) })
}

// holds reports whether the node says that it holds. Addresses behind a shut gate do not count.
func (v *view) holds() bool { return v.current() && v.inst.IsMaster() && !v.inst.Shut }

// current reports whether the view describes the present. The last report of a slow vrrp process
// still does for two advert intervals, which is less than the gate keeps the addresses of a stalled
// process open.
func (v *view) current() bool {
	late := v.node.Clock.Sub(v.node.AsOf)
	return isTrusted(v.node) || v.node.Live && !v.node.Clock.IsZero() && late < 2*time.Duration(v.inst.AdvertMS)*time.Millisecond
}

// leasedElsewhere reports whether a reachable node holds with a lease. The adverts of another
// member, as after a stall, then do not make it a holder, because its kernel silences its
// addresses.
func (r *router) leasedElsewhere(other *view) bool {
	if other == nil || other.inst.Policy == config.PolicyAvailability {
		return false
	}
	return slices.ContainsFunc(r.views, func(v *view) bool { return v.holds() && v.inst.Policy == config.PolicyQuorum && v.inst.LeaseMS > 0 })
}

// vacantFor returns how long there has been no holder: since the last advert or the last release by
// a reachable node. If there was neither, it is the age of the oldest state. If no node with the
// instance is reachable, it is the time since the holder was lost.
func (r *router) vacantFor(now time.Time) time.Duration {
	last, oldest, lost, answered := time.Duration(-1), time.Duration(0), time.Duration(0), false
	ended := func(ago time.Duration) {
		if last < 0 || ago < last {
			last = max(ago, 0)
		}
	}
	for _, v := range r.views {
		if !isTrusted(v.node) {
			if at := lostAt(v.node, now); !at.IsZero() && v.inst.IsMaster() && (lost == 0 || now.Sub(at) < lost) {
				lost = now.Sub(at)
			}
			continue
		}
		answered, oldest = true, max(oldest, v.age())
		for _, h := range peers(v.inst) {
			ended(time.Duration(h.AgeMS) * time.Millisecond)
		}
		if r.isFenced(v) {
			ended(0) // it steps down within seconds
		}
		if !v.inst.Left.IsZero() {
			ended(now.Sub(localTime(v.node, v.inst.Left, now)))
		}
	}
	switch {
	case !answered:
		return lost
	case last < 0:
		return oldest
	}
	return last
}

// lostAt returns since when the node's state has been unknown. It is zero if the state is known or
// gossip still hears the node.
func lostAt(n *status.Node, now time.Time) time.Time {
	if n.Live && n.VRRPSilent {
		return localTime(n, n.AsOf, now)
	}
	return n.Lost
}

// gracePeriod is how long an address may have no holder, or two, during a failover: three advert
// intervals and a second.
func (r *router) gracePeriod() time.Duration {
	interval := int64(0)
	for _, v := range r.views {
		interval = max(interval, v.inst.AdvertMS, v.inst.LearntMS)
	}
	interval = cmp.Or(interval, 1000) // gossip does not carry the interval
	return 3*time.Duration(interval)*time.Millisecond + time.Second
}

// localTime converts an instant from n's clock to the queried node's. Times from gossip are
// converted already.
func localTime(n *status.Node, t, now time.Time) time.Time {
	switch {
	case t.IsZero():
	case !n.Clock.IsZero():
		return now.Add(-n.Clock.Sub(t))
	case n.Live:
		return now.Add(-n.AsOf.Sub(t))
	}
	return t
}

// sameMoment is how much earlier than its predecessor's last advert a takeover may be reported.
const sameMoment = 50 * time.Millisecond

// lastHeard returns the latest advert that a reachable node heard from a sender without a current
// report, and the sender's view, which is nil for a foreign router. Adverts older than one and a
// half intervals do not count, nor do those of a sender that has released the addresses since.
func (r *router) lastHeard() (last *ipc.Heard, from *view) {
	for _, v := range r.views {
		if !isTrusted(v.node) {
			continue
		}
		interval := max(v.inst.AdvertMS, v.inst.LearntMS)
		// Only the last sender counts, since it replaced the earlier ones.
		var newest *ipc.Heard
		var sender *view
		for _, h := range peers(v.inst) {
			if newest == nil || h.AgeMS < newest.AgeMS {
				newest, sender = &h, r.sender(h)
			}
		}
		if newest != nil && newest.Released {
			continue
		}
		maxAgeMS := interval*3/2 + 100
		if sender != nil && sender.node.Signs.Lossy {
			maxAgeMS = r.gracePeriod().Milliseconds() // allow for lost adverts
		}
		switch {
		case newest == nil || newest.Priority == 0 || newest.AgeMS > maxAgeMS:
		case sender != nil && sender.current():
		case sender == nil && newest.Wire == ipc.WireMesh: // a member that has left
		case last == nil || newest.AgeMS < last.AgeMS:
			last, from = newest, sender
		}
	}
	return last, from
}

// sender returns the view of the member that sent an advert, or nil.
func (r *router) sender(h ipc.Heard) *view {
	for _, v := range r.views {
		onPeerLink := h.Wire == ipc.WireMesh && h.Node != "" && h.Node == v.node.UUID
		onLAN := h.Wire == ipc.WireLAN && h.Source != "" && h.Source == v.inst.Source
		if onPeerLink || onLAN {
			return v
		}
	}
	return r.translatedSender(h)
}

// translatedSender finds the member behind an advert whose source is a floating address. An SNAT
// rule on a gateway rewrites its own adverts to that, so only the priority identifies the sender.
func (r *router) translatedSender(h ipc.Heard) *view {
	if h.Wire != ipc.WireLAN || h.Foreign || !r.isFloating(h.Source) {
		return nil
	}
	var sender *view
	for _, v := range r.views {
		matches := v.inst.Effective == max(h.Priority, h.Usual)
		if matches && (sender == nil || v.inst.IsMaster()) {
			sender = v
		}
	}
	return sender
}

// isFloating reports whether an address belongs to any instance of the router's nodes.
func (r *router) isFloating(address string) bool {
	return address != "" && slices.ContainsFunc(r.views, func(v *view) bool { return r.floating.of(v.node)[address] })
}

// floatingAddresses caches the addresses of all instances of each node, without prefix lengths. Every
// router of a backup looks its master up in them.
type floatingAddresses map[*status.Node]map[string]bool

func (f floatingAddresses) of(node *status.Node) map[string]bool {
	if f[node] == nil {
		f[node] = make(map[string]bool, len(node.Instances))
		for n := range node.Instances {
			for address := range node.Instances[n].Addresses {
				f[node][phrase.BareAddress(address)] = true
			}
		}
	}
	return f[node]
}

// ownsAddress reports whether an instance has an address, which is given without a prefix length.
func ownsAddress(i *ipc.InstanceStatus, address string) bool {
	for floating := range i.Addresses {
		if phrase.BareAddress(floating) == address {
			return true
		}
	}
	return false
}

// state returns the current state of a view, and its reason.
func (r *router) state(v *view) (state ipc.RouterState, reason string) {
	switch {
	case v.current():
		return v.inst.RouterState(), r.namedReason(v.inst)
	case v.node == r.advertising:
		return ipc.Master, "no current report from " + v.node.Name + ", but its adverts are heard"
	case slices.Contains(r.answering, v):
		return ipc.Master, "no current report from " + v.node.Name + ", but it answers for the address"
	}
	return ipc.Unknown, ""
}

// verified returns the verification that a single holder reports, overruled if other nodes' probes
// have failed since. It counts only while a node that would notice a change is reachable.
// broken means that most probing members have failed for longer than a failover takes.
func (r *router) verified(in *Input) (_ *status.Verified, broken bool) {
	if len(r.names) != 1 {
		return nil, false
	}
	var failed []string
	v, address, noticed := r.first.inst.Verified, "", r.first.inst.Cloud != nil
	asked, since := 0, in.Now
	for _, x := range r.views {
		if x.node == r.first.node {
			continue
		}
		asked += phrase.Bit(!x.inst.IsFault() && (x.node.Live || x.node.Lost.IsZero()))
		if !isTrusted(x.node) {
			continue
		}
		noticed = noticed || !x.inst.IsFault()
		at := slices.IndexFunc(x.node.Mute, func(m status.Stranger) bool {
			// Only a node with another configuration probes an address that the holder lacks.
			holderLacksIt := isTrusted(r.first.node) && !ownsAddress(r.first.inst, m.Address)
			return m.Instance == x.inst.Name && !holderLacksIt && localTime(x.node, m.First, in.Now).After(r.since)
		})
		if at >= 0 && !in.hasDuplicateMAC(x.node.Name) {
			failed, address = append(failed, x.node.Name), x.node.Mute[at].Address
			if first := localTime(x.node, x.node.Mute[at].First, in.Now); first.Before(since) {
				since = first
			}
		}
	}
	const watchers = 2 // backups that probe the addresses of a holder
	broken = 2*len(failed) > min(asked, watchers) && in.Now.Sub(since) >= r.gracePeriod()
	switch {
	case len(failed) > 0 && (v == nil || v.By != "" || v.Doubt == ""):
		return &status.Verified{Doubt: "probes from " + phrase.Listed(failed) + " for " + address + " no longer get a reply"}, broken
	case v == nil:
		return nil, false
	}
	out := &status.Verified{By: v.By, At: localTime(r.first.node, v.At, in.Now), Doubt: v.Doubt}
	if !noticed {
		out.By = ""
	}
	return out, broken
}
