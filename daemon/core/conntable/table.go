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
// Directors need not agree on which of them holds an address. Only the kernel that forwards a
// connection's packets reports it, so a reported entry replaces every other version. All other
// entries only fill gaps.
package conntable

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// RefreshPeriod is the value of the kernel's sync_refresh_period that the Table assumes.
	RefreshPeriod = 120 * time.Second
	// minRefresh is the kernel's floor for the refresh of entries with a short timeout.
	minRefresh = 10 * time.Second
	// closedLifetime is how long a copy of a closed connection lasts, for retransmissions.
	closedLifetime = 10 * time.Second

	// MaxEntries limits the size of a Table. The last quarter is reserved for established
	// connections, so that a flood of datagrams or short connections cannot displace them.
	MaxEntries = 500_000
)

// origin says where the current version of a record came from.
type origin uint8

const (
	reported origin = iota // the own kernel, which forwards its packets
	listed                 // the own kernel, which may have only a copy
	received               // another director
)

type record struct {
	entry   Entry
	expires time.Duration
	seq     uint64 // its position in Table.log; 0 once it is removed
	origin  origin
	renew   bool // a received template, which the kernel has to be given a second time
}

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
	limit   int
	refused uint64
}

// New returns an empty Table for at most limit entries.
func New(limit int) *Table {
	return &Table{records: map[string]*record{}, open: map[netip.Addr]int{}, limit: limit}
}

// Len returns the number of entries.
func (t *Table) Len() int { return len(t.records) }

// Head returns a number that rises with each change that other directors may need.
func (t *Table) Head() uint64 { return t.head }

// Refused returns how many entries have not fitted so far.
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

// Report stores entries that the own kernel has sent.
func (t *Table) Report(now time.Duration, entries []Entry) {
	for _, e := range entries {
		t.store(e, now+lifetime(e), reported)
	}
}

// List stores entries of the own kernel's listing, which began when Head returned since. holds
// reports whether this director forwards the packets for a virtual address.
func (t *Table) List(now time.Duration, entries []Entry, since uint64, holds func(netip.Addr) bool) {
	for _, e := range entries {
		known, isOwn := t.records[e.key()], holds(e.Service().Addr())
		switch {
		case known == nil && e.isClosed() && !isOwn:
		case known == nil && !isOwn:
			t.store(e, now+lifetime(e), listed)
		case known == nil, isOwn && known.seq <= since && differ(known.entry, e):
			t.store(e, now+lifetime(e), reported)
		}
	}
}

func differ(a, b Entry) bool { return a.State() != b.State() || a.Real() != b.Real() }

// Receive stores a batch of another director, and returns the entries to give to the own kernel.
func (t *Table) Receive(now time.Duration, b *Batch) (feed []Entry) {
	take := func(e Entry) {
		life := e.Timeout() // the sender has included the margin
		if e.isTemplate() {
			life = lifetime(e)
		}
		if t.store(e, now+life, received) {
			feed = append(feed, e)
		}
	}
	for _, e := range b.Copies {
		if known := t.records[e.key()]; known == nil || known.expires <= now {
			take(e)
		}
	}
	for _, e := range b.Changes {
		take(e)
	}
	return feed
}

// store reports whether there was room for the entry.
func (t *Table) store(e Entry, expires time.Duration, from origin) bool {
	key := e.key()
	r := t.records[key]
	switch {
	case r != nil:
		t.count(r.entry, -1)
	case t.hasRoomFor(e):
		r = &record{}
		t.records[key] = r
	default:
		t.refused++
		return false
	}
	r.entry, r.expires, r.origin = e, expires, from
	r.renew = from == received && e.isTemplate()
	t.count(e, 1)
	// A received change keeps its position, so that a full copy in progress still includes it.
	if from != received || r.seq == 0 {
		t.head++
		r.seq = t.head
		t.log = append(t.log, position{r.seq, r})
	}
	return true
}

func (t *Table) hasRoomFor(e Entry) bool {
	if !e.isTemplate() && isEstablished(e.protocol(), e.State()) {
		return len(t.records) < t.limit
	}
	return len(t.records) < t.limit-t.limit/4
}

func (t *Table) count(e Entry, delta int) {
	if !e.isOpen() {
		return
	}
	addr := e.Service().Addr()
	if t.open[addr] += delta; t.open[addr] == 0 {
		delete(t.open, addr)
	}
}

// current returns a record's entry as a kernel should be given it now. A template keeps its whole
// timeout, because the kernel uses that value again for the client's later connections.
func (r *record) current(now time.Duration) Entry {
	if r.entry.isTemplate() {
		return r.entry
	}
	return r.entry.withTimeout(r.expires - now)
}

// Sweep removes expired entries. It returns the templates that the own kernel must be given again,
// because it would otherwise forget them before the director that uses them does.
func (t *Table) Sweep(now time.Duration) (feed []Entry) {
	t.log = slices.DeleteFunc(t.log, func(p position) bool {
		r := p.record
		switch {
		case !p.isCurrent():
			return true
		case r.expires <= now:
			t.count(r.entry, -1)
			delete(t.records, r.entry.key())
			r.seq = 0
			return true
		case r.renew && now >= r.expires-r.entry.Timeout():
			r.renew = false
			feed = append(feed, r.entry)
		}
		return false
	})
	return feed
}

// Received returns the entries of other directors whose real server is selected. The own kernel has
// forwarded no packet of them since they arrived, so it can safely be given them again.
func (t *Table) Received(now time.Duration, selected func(real netip.Addr) bool) (out []Entry) {
	for _, p := range t.log {
		r := p.record
		if p.isCurrent() && r.origin == received && r.expires > now && selected(r.entry.Real().Addr()) {
			out = append(out, r.current(now))
		}
	}
	return out
}
