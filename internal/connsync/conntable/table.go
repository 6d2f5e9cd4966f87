// Package conntable is the pure core of keep_connections: a copy of the kernel's IPVS connections,
// and each other director's position in it.
//
//	own kernel ── Report, List ──▶ Table ── Next ──▶ Batch ──▶ other directors
//	own kernel ◀── Receive, Sweep ──┘ ▲───────────── Batch ◀── other directors
//
// The kernel reports a connection when its state changes, and at most once per RefreshPeriod
// otherwise. It never repeats its table, and listing it takes quadratic time. The Table can repeat
// it, and merges the changes that a slow director has not received yet, so it needs no queue.
//
// The kernel also drops entries without a report, so the Table is reconciled with its counters
// (reconcile.go) and its listing (audit.go). The [Role] decides which side is right: a holder
// corrects its Table, and a backup corrects its kernel.
package conntable

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

const (
	// RefreshPeriod is the value of the kernel's sync_refresh_period that the Table assumes.
	RefreshPeriod = 120 * time.Second
	// minRefresh is the kernel's floor for the refresh of entries with a short timeout.
	minRefresh = 10 * time.Second
	// closedLifetime is how long a copy of a closed connection lasts, for retransmissions.
	closedLifetime = 10 * time.Second
	// closedRetention is how long the Table remembers the end of a connection, for slow receivers.
	closedRetention = time.Minute
	// extensionTimeout is the timeout that the kernel gives an expired template while connections
	// depend on it. It reports that even on a backup (ip_vs_conn_expire).
	extensionTimeout = time.Minute
	// reportDelay is the longest time for which the kernel buffers a report.
	reportDelay = 3 * time.Second

	// MaxEntries limits the size of a Table. The last quarter is reserved for established
	// connections, so that a flood of datagrams cannot displace them. Closing connections use a
	// quarter at most, and are evicted first.
	MaxEntries = 500_000
)

// Role is this director's part in forwarding the packets for a virtual address.
type Role uint8

const (
	// Shared means that any director may forward them, so none removes another's entries.
	Shared Role = iota
	// Holder means that this director forwards them.
	Holder
	// Backup means that another director does.
	Backup
)

// origin says where the current version of a record came from.
type origin uint8

const (
	reported origin = iota // the own kernel, which forwards its packets
	local                  // the same on a backup, as for a client on that host
	listed                 // the own kernel, which may have only a copy
	received               // another director
	adopted                // another director, and this holder passes it on
)

type record struct {
	entry    Entry
	storedAt time.Duration
	expires  time.Duration
	seq      uint64 // its position in Table.log; 0 once it is removed
	round    Round  // Table.round when it was stored
	origin   origin
	misses   uint8 // the audits in a row that have not found it in the kernel

	renew       bool // a received template, which the kernel has to be given a second time
	isWithdrawn bool // entry is a withdrawal
	isReplacing bool // it is in Table.replacements, and must not be fed until then
	isStranded  bool // a copy whose real server is not in the kernel
}

func (r *record) isLive() bool        { return !r.isWithdrawn && r.entry.isLive() }
func (r *record) address() netip.Addr { return r.entry.Service().Addr() }

// hasTimedOut reports whether an open connection or a template has expired.
func (r *record) hasTimedOut(now time.Duration) bool { return r.expires <= now && r.isLive() }

// position is a slot of the log. It is obsolete if the record has another seq.
type position struct {
	seq    uint64
	record *record
}

func (p position) isCurrent() bool { return p.record.seq == p.seq }

// Table holds the connections that a director knows. Times are durations since any fixed start.
type Table struct {
	records map[string]*record
	log     []position // ordered by seq
	head    uint64     // the highest seq
	open    map[netip.Addr]int

	limit     int
	closing   int    // the records that are not live
	evictFrom int    // the log has no such record before this index
	forgotten uint64 // the highest seq of such a record that was removed and not received
	refused   uint64

	role     func(netip.Addr) Role
	rolesAt  time.Duration // when role last changed its results
	services *Services

	round        Round
	replacements []replacement            // ordered by time
	absentSince  map[Server]time.Duration // the servers that have live records, but are not in the kernel
	needsAudit   bool                     // the kernel may differ in a way that its counters hide
}

// New returns an empty Table for at most limit entries. role returns the current Role for a virtual
// address.
func New(limit int, role func(netip.Addr) Role) *Table {
	return &Table{
		records: map[string]*record{}, open: map[netip.Addr]int{}, limit: limit,
		role: role, services: NewServices(&lvs.Table{}, nil),
	}
}

// RolesChanged records that an address has moved to or from this director.
func (t *Table) RolesChanged(now time.Duration) { t.rolesAt = now }

// SetServices replaces the virtual services.
func (t *Table) SetServices(s *Services) { t.services = s }

// Len returns the number of entries.
func (t *Table) Len() int { return len(t.records) }

// Refused returns how many open connections and templates have not fitted so far.
func (t *Table) Refused() uint64 { return t.refused }

// Open returns the number of open connections by virtual address.
func (t *Table) Open() map[netip.Addr]int { return maps.Clone(t.open) }

// lifetime returns how long a copy must last to outlive the kernel's entry, which packets extend
// without a report for up to one refresh (ip_vs_sync_conn_needed).
func lifetime(e Entry) time.Duration {
	if e.isClosed() {
		return min(e.Timeout(), closedLifetime)
	}
	return e.Timeout() + min(RefreshPeriod, max(e.Timeout()/2, minRefresh))
}

// Report stores the entries of configured services that the own kernel has sent.
func (t *Table) Report(now time.Duration, entries []Entry) {
	for _, e := range entries {
		if !t.services.isOurs(e) || isInvalidated(e) {
			continue
		}
		from := reported
		if t.role(e.Service().Addr()) == Backup {
			if e.isTemplate() && e.Timeout() == extensionTimeout {
				continue
			}
			if now > t.rolesAt+reportDelay {
				from = local
			}
		}
		t.store(now, t.services.bindable(e), lifetime(e), from)
	}
}

// List stores a part of the own kernel's listing after reports were lost. It returns how many open
// connections and templates were news to a director that forwards them.
func (t *Table) List(now, began time.Duration, entries []Entry) (found int) {
	for _, e := range entries {
		known := t.records[e.key()]
		isForwarded := t.role(e.Service().Addr()) != Backup && t.rolesAt <= began
		switch {
		case e.isExpiring():
		case isForwarded && (known == nil || known.storedAt < began && known.differsFrom(e)):
			if t.store(now, e, lifetime(e), reported) != nil && e.isLive() {
				found++
			}
		case known == nil && !e.isClosed():
			t.store(now, e, lifetime(e), listed)
		}
	}
	return found
}

// ListReleased stores a part of the listing that follows the loss of an address. The kernel reports
// neither unfinished handshakes nor resets by a real server.
func (t *Table) ListReleased(now, began time.Duration, entries []Entry) {
	for _, e := range entries {
		switch known := t.records[e.key()]; {
		case e.isExpiring():
		case known == nil && (e.isLive() || e.isHandshake()):
			t.store(now, e, lifetime(e), listed)
		case known == nil || !known.isSettled(began) || !known.differsFrom(e):
		case known.isLive() && e.isClosed(), !known.isLive() && e.isHandshake():
			t.store(now, e, lifetime(e), reported)
		}
	}
}

// differsFrom ignores the state of a template, which changes without a report.
func (r *record) differsFrom(e Entry) bool {
	return r.isWithdrawn || r.entry.Real() != e.Real() || !e.isTemplate() && r.entry.State() != e.State()
}

// store returns nil if there is no room for the entry.
func (t *Table) store(now time.Duration, e Entry, life time.Duration, from origin) *record {
	key := e.key()
	r := t.records[key]
	switch {
	case r != nil:
		t.count(r, -1)
	case t.makeRoomFor(e):
		r = &record{}
		t.records[key] = r
	default:
		return nil
	}
	isCopy := from == received || from == adopted
	*r = record{
		entry: e, storedAt: now, expires: now + life, seq: r.seq, round: t.round, origin: from,
		renew: isCopy && e.isTemplate(), isReplacing: r.isReplacing,
	}
	t.count(r, 1)
	// A received change keeps its position, so that a full copy in progress still includes it.
	if from != received || r.seq == 0 || !r.isLive() {
		t.moveToHead(r)
	}
	return r
}

// withdraw replaces a record by its withdrawal.
func (t *Table) withdraw(now time.Duration, r *record, from origin) {
	t.count(r, -1)
	*r = record{entry: r.entry.withdrawal(), storedAt: now, expires: now + closedLifetime, origin: from, isWithdrawn: true}
	t.count(r, 1)
	t.moveToHead(r)
}

func (t *Table) moveToHead(r *record) {
	t.head++
	r.seq = t.head
	t.log = append(t.log, position{r.seq, r})
}

// makeRoomFor evicts the oldest closing connections as needed, and reports whether a new entry fits.
// The kernels keep an evicted entry until its timeout.
func (t *Table) makeRoomFor(e Entry) bool {
	limit := t.limit
	if e.isLive() && kindOf(e) != connection {
		limit -= t.limit / 4
	}
	if len(t.records)-t.closing >= limit {
		if e.isLive() {
			t.refused++
		}
		return false
	}
	for len(t.records) >= t.limit || t.closing > t.limit/4 {
		if p := t.log[t.evictFrom]; p.isCurrent() && !p.record.isLive() {
			t.remove(p.record)
		}
		t.evictFrom++
	}
	if len(t.log) > 2*t.limit {
		t.compact()
	}
	return true
}

func (t *Table) remove(r *record) {
	if !r.isLive() && r.origin != received {
		t.forgotten = max(t.forgotten, r.seq)
	}
	t.count(r, -1)
	delete(t.records, r.entry.key())
	*r = record{}
}

func (t *Table) compact() {
	t.log = slices.DeleteFunc(t.log, func(p position) bool { return !p.isCurrent() })
	t.evictFrom = 0
}

func (t *Table) count(r *record, delta int) {
	switch {
	case !r.isLive():
		t.closing += delta
	case r.entry.isOpen():
		addr := r.address()
		t.open[addr] += delta
		if t.open[addr] == 0 {
			delete(t.open, addr)
		}
	}
}

// all yields the records, oldest first. The caller may withdraw or remove them, but add none.
func (t *Table) all(yield func(*record) bool) {
	for _, p := range t.log {
		if p.isCurrent() && !yield(p.record) {
			return
		}
	}
}

// current returns a record's entry as a kernel should be given it now. A template keeps its whole
// timeout, because the kernel uses that value again for the client's later connections.
func (r *record) current(now time.Duration) Entry {
	if r.isWithdrawn || r.entry.isTemplate() {
		return r.entry
	}
	return r.entry.withTimeout(r.expires - now)
}

// Sweep removes expired entries. It returns the templates that the own kernel must be given again,
// because it would otherwise forget them before the director that uses them does.
func (t *Table) Sweep(now time.Duration) (feed []Entry) {
	for r := range t.all {
		switch {
		case r.expires <= now && (r.isLive() || r.storedAt+closedRetention <= now):
			t.remove(r)
		case r.renew && !r.isReplacing && now >= r.expires-r.entry.Timeout():
			r.renew = false
			feed = append(feed, r.entry)
		case r.origin == local && t.role(r.address()) == Holder: // the report was ahead of the takeover
			r.origin = reported
		}
	}
	t.compact()
	return feed
}
