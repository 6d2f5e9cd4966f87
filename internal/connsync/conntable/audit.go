package conntable

import (
	"net/netip"
	"time"
)

// maxMisses is the number of listings in a row that must lack an entry before a holder withdraws it.
// The kernel resumes each page of a listing by position, so it skips entries while others expire.
const maxMisses = 3

// Listing is the whole of the kernel's table, as ParseLine returns it.
type Listing struct {
	Began   time.Duration
	Entries []Entry
	// IsMirrored reports whether the Table has all entries that the holder of an address has.
	IsMirrored func(netip.Addr) bool
}

// clientOfServer identifies the connections that may depend on a template.
type clientOfServer struct{ group, real netip.Addr }

// audit is the state of one call of Audit.
type audit struct {
	*Table
	*Listing
	now      time.Duration
	feed     []Entry
	obsolete map[clientOfServer]bool // the templates that feed withdraws
}

// Audit compares the Table with the kernel entry by entry. The reports from before the end of the
// listing must have been stored. It returns the entries to give to the own kernel, and whether
// another audit should follow soon.
func (t *Table) Audit(now time.Duration, l *Listing) (feed []Entry, again bool) {
	if t.rolesAt > l.Began {
		return nil, true
	}
	t.needsAudit = false
	a := &audit{Table: t, Listing: l, now: now, obsolete: map[clientOfServer]bool{}}
	seen := make(map[*record]bool, len(l.Entries))
	for _, e := range l.Entries {
		r := t.records[e.key()]
		switch isShadowed := r != nil && seen[r]; { // the kernel uses the first entry with a key
		case isShadowed || e.isExpiring():
		case r == nil || r.isSettled(l.Began):
			a.compare(e, r)
		case e.isTemplate() && r.differsFrom(e):
			t.needsAudit = true
		case r.isWithdrawn && e.isLive(): // the counters omit an entry that was fed while its server was absent
			t.needsAudit = true
		}
		seen[r] = true
	}
	for r := range t.all {
		switch {
		case seen[r]:
			r.misses = 0
		case r.isLive() && r.isSettled(l.Began) && !r.entry.hasEngine() && t.services.find(r.entry) != nil:
			a.missed(r)
		}
	}
	return append(a.detach(), a.feed...), t.needsAudit || len(a.feed) > 0
}

// compare handles an entry of the kernel. r is its record, or nil.
func (a *audit) compare(e Entry, r *record) {
	addr := e.Service().Addr()
	isWanted := r != nil && r.isLive()
	switch {
	case !isWanted && !e.isLive(), r != nil && !r.differsFrom(e):
	case r == nil && a.role(addr) == Shared:
		a.store(a.now, e, lifetime(e), listed)
	case r == nil && a.role(addr) == Holder, r != nil && !a.isCopy(r):
		a.store(a.now, e, lifetime(e), reported)
	case a.role(addr) != Backup: // the kernel may be forwarding it
	case r != nil && !r.isWithdrawn:
		a.feed = a.replace(a.feed, a.now, r)
		a.retire(e)
	case a.IsMirrored(addr):
		a.feed = append(a.feed, e.withdrawal())
		a.retire(e)
	}
}

// missed handles a live record that the listing lacks.
func (a *audit) missed(r *record) {
	switch {
	case a.isCopy(r):
		a.feed = append(a.feed, r.current(a.now))
	case r.misses+1 < maxMisses:
		r.misses++
		a.needsAudit = true
	default:
		a.withdraw(a.now, r, reported)
	}
}

func (a *audit) retire(e Entry) {
	if e.isTemplate() {
		a.obsolete[clientOfServer{e.Client().Addr(), e.Real().Addr()}] = true
	}
}

// detach returns entries that recreate the connections of the obsolete templates. A template cannot
// expire while the kernel has a connection that it scheduled itself, as an earlier holder does. A
// change of the server and back replaces such a connection by a plain copy.
func (a *audit) detach() (feed []Entry) {
	if len(a.obsolete) == 0 {
		return nil
	}
	for _, e := range a.Entries {
		d := a.services.find(e)
		if d == nil || d.service.Timeout == 0 || e.isTemplate() || a.role(e.Service().Addr()) != Backup {
			continue
		}
		r := a.records[e.key()]
		if !a.obsolete[clientOfServer{d.clientGroup(e.Client().Addr()), e.Real().Addr()}] || r != nil && !a.isCopy(r) {
			continue
		}
		if r != nil {
			e = r.current(a.now)
		}
		feed = append(feed, e.withUint16(atRealPort, ^e.Real().Port()).activated(), e.activated(), e)
	}
	return feed
}
