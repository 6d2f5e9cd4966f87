package lease

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A holder may have addresses that must fail over faster than its others. It claims them as urgent,
// and the UrgentDuration of its requests applies to them.
//
// Urgency is not stored in a voter's Memory, where everything is promised for the longer Duration.
// A voter that restarts with that memory therefore promises too much at worst.
//
// A holder learns from a new session that it may have lost addresses. When only its urgent
// addresses expire, the session in the Memory continues. So a holder with urgent addresses is given
// an alias of its session, which changes when they expire. A restarted voter has no aliases, so the
// holder sees a new session and claims its urgent addresses again.

// urgency is a voter's state for a session that has urgent addresses.
type urgency struct {
	alias    uint64
	until    vrrp.Instant
	minUntil vrrp.Instant // the latest minUntil of its grants
}

// urgentGrant is an address that its session has claimed as urgent.
type urgentGrant struct {
	urgency  *urgency
	minUntil vrrp.Instant // the expiry of its promise before it became urgent
}

// Urgent reports whether the address was last claimed as urgent.
func (v *Voter) Urgent(a Address) bool { return v.urgent[a].urgency != nil }

// end returns when the promise of an address to its owner expires.
func (v *Voter) end(a Address, owner holderRecord) vrrp.Instant {
	if g := v.urgent[a]; g.urgency != nil {
		return max(g.minUntil, g.urgency.until)
	}
	return owner.until()
}

// renewUrgent renews the urgent addresses of a session and returns the session number to send to
// the holder. The argument claims is set if the request claims urgent addresses.
func (v *Voter) renewUrgent(now vrrp.Instant, t holderRecord, r *Request, claims bool) (session uint64) {
	u := v.urgencies[t.session()]
	if u == nil {
		if !claims {
			return t.session()
		}
		u = &urgency{}
		v.urgencies[t.session()] = u
	}
	if u.until <= now {
		v.memory[atSession]++
		u.alias = v.memory[atSession]
	}
	u.until = max(u.until, now.Add(Promise(r.Shortest())))
	return u.alias
}

// markUrgent records whether a granted address is urgent. The argument promised is the expiry of an
// earlier promise of it to the same session, or 0.
func (v *Voter) markUrgent(t holderRecord, c *Claim, promised vrrp.Instant) {
	switch u := v.urgencies[t.session()]; {
	case !c.Urgent:
		delete(v.urgent, c.Address)
	case v.urgent[c.Address].urgency != u:
		v.urgent[c.Address] = urgentGrant{urgency: u, minUntil: promised}
		u.minUntil = max(u.minUntil, promised)
	}
}

// groupDurations holds the lease durations that the groups ask for. A duration of 0 stands for the long one.
type groupDurations struct {
	byGroup  map[ID]time.Duration // includes groups that are not claimed
	shortest time.Duration        // the shortest value in byGroup that is less than the long one
	slow     time.Duration        // the value in byGroup that exceeds the long one
	mixed    bool                 // the values in byGroup differ

	// classified is set while urgent and rest match the groups that are claimed or held.
	classified bool
	urgent     time.Duration // 0 if no group is urgent
	rest       time.Duration
}

// SetGroupDurations sets the lease duration of every group that may be claimed, or 0 for the long one.
// It keeps and changes the map. A short duration applies only while another node could take over early.
//
// A request has two durations. If those suffice, each group gets its own, and the faster groups are
// urgent. Otherwise no group gets more than the long one, the groups with the shortest are urgent, and
// all others share the longest of theirs.
func (h *Holder) SetGroupDurations(self NodeID, durations map[ID]time.Duration) {
	w := groupDurations{byGroup: durations}
	distinct := map[time.Duration]bool{}
	for _, d := range durations {
		distinct[cmp.Or(d, h.longDuration)] = true
	}
	if all := slices.Sorted(maps.Keys(distinct)); len(all) == 2 && all[0] <= h.longDuration && all[1] > h.longDuration {
		w.slow = all[1]
	}
	for id, d := range durations {
		if d > 0 && d < h.longDuration {
			w.shortest = min(cmp.Or(w.shortest, d), d)
		} else if d != w.slow {
			durations[id] = 0
		}
	}
	for _, d := range durations {
		w.mixed = w.mixed || d != w.shortest
	}
	h.self, h.short = self, w
}

// isUrgent reports whether a group is urgent. The result does not depend on which groups are held.
func (w *groupDurations) isUrgent(id ID) bool { return w.mixed && w.byGroup[id] == w.shortest }

// isSlow reports whether a duration is the one that exceeds the long one.
func (w *groupDurations) isSlow(d time.Duration) bool { return d != 0 && d == w.slow }

// classifyGroups computes the two durations for the groups that are claimed or held. An address
// whose urgency has changed is claimed again, and earlier answers do not count for it.
func (h *Holder) classifyGroups() {
	w := &h.short
	w.classified, w.urgent, w.rest = true, 0, w.shortest
	for _, e := range h.groups {
		switch e.urgent = w.isUrgent(e.id); {
		case e.urgent:
			w.urgent = w.shortest
		case w.byGroup[e.id] == 0 || w.isSlow(w.byGroup[e.id]):
			w.rest = w.byGroup[e.id]
		case w.rest != 0:
			w.rest = max(w.rest, w.byGroup[e.id])
		}
		for _, p := range e.parts {
			if p.claim.Urgent() != e.urgent {
				h.grants.SetUrgent(p.claim, e.urgent)
				h.steady = 0
			}
		}
	}
}

// Urgent reports whether the urgent duration applied to a group at the last Flush.
func (h *Holder) Urgent(id ID) bool {
	at, ok := h.find(id)
	return ok && h.groups[at].urgent
}
