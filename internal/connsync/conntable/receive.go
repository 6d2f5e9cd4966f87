package conntable

import (
	"net/netip"
	"time"
)

// Sender says how far the director that has sent a Batch is trusted, by virtual address.
type Sender struct {
	// Holds reports whether it claims to be the holder. Only a holder withdraws entries.
	Holds func(netip.Addr) bool
	// FillsGaps reports whether its Batch.Copies are wanted. They may include dead connections.
	FillsGaps func(netip.Addr) bool
}

// Receive stores a batch of another director, and returns the entries to give to the own kernel.
func (t *Table) Receive(now time.Duration, b *Batch, from Sender) (feed []Entry) {
	for _, e := range b.Copies {
		known := t.records[e.key()]
		isGap := known == nil || known.hasTimedOut(now) || known.isWithdrawn && t.role(known.address()) == Backup
		if isGap && !e.isExpiring() && from.FillsGaps(e.Service().Addr()) {
			feed = t.take(feed, now, e, known, from)
		}
	}
	for _, e := range b.Changes {
		switch known := t.records[e.key()]; {
		case known != nil && t.isNewer(now, known, e):
		case !e.isExpiring():
			feed = t.take(feed, now, e, known, from)
		case known != nil && t.isRemovable(known) && from.Holds(known.address()):
			t.withdraw(now, known, received)
			feed = append(feed, known.entry)
		}
	}
	return feed
}

// isNewer reports whether the own kernel knows a connection better than the sender of e does.
func (t *Table) isNewer(now time.Duration, r *record, e Entry) bool {
	isRecent := now < r.storedAt+reportDelay
	if r.origin == local {
		return isRecent || !r.differsFrom(e) // the holder echoes it
	}
	return r.origin == reported && isRecent && !r.isWithdrawn && t.role(r.address()) == Holder
}

// isRemovable reports whether a record may leave the own kernel because the holder lacks it.
func (t *Table) isRemovable(r *record) bool {
	return !r.isWithdrawn && r.origin != local && t.role(r.address()) == Backup
}

// take stores a received entry in place of known, which may be nil, and appends it to feed.
func (t *Table) take(feed []Entry, now time.Duration, e Entry, known *record, from Sender) []Entry {
	if t.services.isForeign(e) {
		return feed
	}
	e = t.services.bindable(e)
	life := e.Timeout() // the sender has included the margin
	if e.isTemplate() {
		life = lifetime(e)
	}
	source := received
	if addr := e.Service().Addr(); t.role(addr) == Holder && !from.Holds(addr) {
		source = adopted
	}
	hasMoved := known != nil && known.entry.Real() != e.Real()
	r := t.store(now, e, life, source)
	if r == nil {
		return feed
	}
	r.isStranded = r.isLive() && t.services.find(e) == nil
	switch {
	case r.isReplacing:
		return feed
	case hasMoved:
		return t.replace(feed, now, r)
	}
	return append(feed, e)
}

// ReplaceTime is how long the kernel needs to forget a withdrawn template.
const ReplaceTime = 1300 * time.Millisecond

// replacement is a template that waits until the kernel has forgotten its previous version.
type replacement struct {
	at     time.Duration
	record *record
}

// replace appends the entries that give a record to a kernel that has it with another real server.
// The kernel never changes the server of a template (ip_vs_proc_conn), so that has to expire first.
func (t *Table) replace(feed []Entry, now time.Duration, r *record) []Entry {
	e := r.current(now)
	if !e.isTemplate() {
		return append(feed, e.activated(), e)
	}
	r.isReplacing = true
	t.replacements = append(t.replacements, replacement{now + ReplaceTime, r})
	return append(feed, e.withdrawal())
}

// IsReplacing reports whether Replacements has more to return, within ReplaceTime.
func (t *Table) IsReplacing() bool { return len(t.replacements) > 0 }

// Replacements returns the templates that can now be given to the own kernel with their new server.
func (t *Table) Replacements(now time.Duration) (feed []Entry) {
	for t.IsReplacing() && t.replacements[0].at <= now {
		if r := t.replacements[0].record; r.isReplacing {
			r.isReplacing = false
			r.storedAt = now
			t.needsAudit = true
			feed = append(feed, r.entry)
		}
		t.replacements = t.replacements[1:]
	}
	return feed
}

// Round numbers a full copy that a backup has requested from a holder. It is never 0.
type Round uint32

// BeginRound must be called before the holder starts the copy.
func (t *Table) BeginRound() Round {
	t.round++
	return t.round
}

// EndRound withdraws the entries of a holder's addresses that its full copy did not include, and
// returns the entries to give to the own kernel.
func (t *Table) EndRound(now time.Duration, round Round, holds func(netip.Addr) bool) (feed []Entry) {
	for r := range t.all {
		// A restarted holder does not know its templates of a persistence engine.
		isOmitted := r.round < round && r.isLive() && !r.entry.hasEngine()
		if isOmitted && t.isRemovable(r) && holds(r.address()) {
			t.withdraw(now, r, received)
			feed = append(feed, r.entry)
		}
	}
	return feed
}

// isCopy reports whether the own kernel forwards no packets of a record, so that the record is right
// where the two differ.
func (t *Table) isCopy(r *record) bool {
	switch t.role(r.address()) {
	case Backup:
		return r.origin != local
	case Shared:
		return r.origin == received
	default:
		return r.isStranded
	}
}

// Copies returns the entries to give to the own kernel again after some may not have reached it.
func (t *Table) Copies(now time.Duration) (feed []Entry) {
	for r := range t.all {
		isUnused := r.origin == received || r.origin == adopted
		if isUnused && r.expires > now && !r.isReplacing {
			feed = append(feed, r.current(now))
		}
	}
	return feed
}
