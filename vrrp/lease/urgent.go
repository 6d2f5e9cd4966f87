package lease

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A process may have addresses that are to be replaced sooner than its others. It claims them as
// urgent, and goes by the UrgentTerm of its requests for them.
//
// A voter's Memory knows nothing of that: there everything is promised for the longer Term. So
// whoever goes on with that memory, an earlier release too, promises too much at worst.
//
// A process learns by another Session that it may have lost something. When its urgent addresses
// were not renewed in time, the promise of the others stands, and with it the session in the Memory.
// So a process with urgent addresses is told an alias of its session, which changes then. A voter
// that starts again knows no alias, and is told once more what is urgent.

// urgency is what a voter knows of a session that has urgent addresses.
type urgency struct {
	alias uint64
	until vrrp.Instant
}

// urgentGrant is an address that its session has claimed as urgent.
type urgentGrant struct {
	of    *urgency
	least vrrp.Instant // it was promised until then before
}

// Urgent says that who had the address last has claimed it as urgent.
func (v *Voter) Urgent(a Address) bool { return v.urgent[a].of != nil }

// end is when the promise of an address to its owner ends.
func (v *Voter) end(a Address, owner holderRecord) vrrp.Instant {
	if g := v.urgent[a]; g.of != nil {
		return max(g.least, g.of.until)
	}
	return owner.until()
}

// renewUrgent renews the urgent addresses of a session, and gives what that is called. With claims
// it is about to get some.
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

// mark takes note of whether an address is urgent that a session was just granted, or had been
// promised until an instant.
func (v *Voter) mark(t holderRecord, c *Claim, promised vrrp.Instant) {
	switch u := v.urgencies[t.session()]; {
	case !c.Urgent:
		delete(v.urgent, c.Address)
	case v.urgent[c.Address].of != u:
		v.urgent[c.Address] = urgentGrant{of: u, least: promised}
	}
}

// wishes are the terms that a Holder goes by whenever somebody could take over early; 0: the long
// one.
type wishes struct {
	of       map[ID]time.Duration // of all groups, held or not
	shortest time.Duration
	various  bool

	sorted       bool          // the rest is that of the groups which are held or claimed now
	urgent, rest time.Duration // 0 for urgent: nothing needs a term of its own
}

// Quick gives each group that may be claimed a shorter term; 0: it has none. Of different ones the
// shortest is kept apart, and all others go by the longest of theirs.
func (h *Holder) Quick(self NodeID, terms map[ID]time.Duration) {
	w := wishes{of: terms}
	for _, term := range terms {
		if term > 0 && (w.shortest == 0 || term < w.shortest) {
			w.shortest = term
		}
	}
	for _, term := range terms {
		w.various = w.various || term != w.shortest
	}
	h.self, h.wishes = self, w
}

// isUrgent does not depend on what is held: claims that come and go change nothing of it.
func (w *wishes) isUrgent(id ID) bool { return w.various && w.of[id] == w.shortest }

// sortGroups finds the terms for what is held and claimed. An address that is urgent now, or no
// longer, is asked for again: no answer from before counts for it.
func (h *Holder) sortGroups() {
	w := &h.wishes
	w.sorted, w.urgent, w.rest = true, 0, w.shortest
	for _, e := range h.groups {
		switch e.urgent = w.isUrgent(e.id); {
		case e.urgent:
			w.urgent = w.shortest
		case w.of[e.id] == 0:
			w.rest = 0
		case w.rest != 0:
			w.rest = max(w.rest, w.of[e.id])
		}
		for _, p := range e.parts {
			if p.urgent != e.urgent {
				p.urgent, p.granted, p.since, h.steady = e.urgent, 0, h.round+1, 0
			}
		}
	}
}

// Urgent says that a group which is held goes by the end of urgent leases, as of the last Flush.
func (h *Holder) Urgent(id ID) bool {
	at, ok := h.find(id)
	return ok && h.groups[at].urgent
}

// ends are those of the promises of a voter, or of leases.
type ends struct{ urgent, rest vrrp.Instant }

func (x ends) of(e *group) vrrp.Instant {
	if e.urgent {
		return x.urgent
	}
	return x.rest
}

func (x *ends) prolong(asked vrrp.Instant, urgent, rest time.Duration) {
	x.urgent, x.rest = max(x.urgent, asked.Add(urgent)), max(x.rest, asked.Add(rest))
}
