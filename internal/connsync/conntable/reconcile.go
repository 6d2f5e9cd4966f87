package conntable

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

const (
	// settleTime is how long the kernel may take to process a fed entry.
	settleTime = 300 * time.Millisecond
	// withdrawalDelay is how long a holder keeps the entries of a server that has left its kernel. If
	// the fault is the holder's own and moves the address, the successor can still continue them.
	withdrawalDelay = 5 * time.Second
)

// kind is a class of live entries that the kernel counts separately.
type kind uint8

const (
	connection kind = iota // established, with TCP or SCTP
	flow                   // UDP
	template
	kinds
)

func kindOf(e Entry) kind {
	switch {
	case e.isTemplate():
		return template
	case e.Protocol() == lvs.UDP:
		return flow
	}
	return connection
}

// Counters are the kernel's numbers of entries for a Server. Active includes the handshakes that it
// forwards, and Inactive has both UDP flows and closing connections.
type Counters struct{ Active, Inactive, Persistent int }

func (c Counters) of(k kind) int { return [kinds]int{c.Active, c.Inactive, c.Persistent}[k] }

// Observation is what can be read from the kernel in a time that does not depend on the traffic.
type Observation struct {
	At       time.Duration // when the reading began
	Counters map[Server]Counters
	// Added has the servers that have joined the kernel's table since the last Observation, and when.
	Added map[Server]time.Duration
	// Flushes means that the kernel drops the entries of a server that leaves (expire_nodest_conn).
	Flushes bool
}

// Sample is one of the open connections to a NAT server that this director forwards.
type Sample struct {
	Entry Entry
	Open  int // their number
}

// Difference is the result of Reconcile. Its counts are by virtual address.
type Difference struct {
	Feed []Entry // to give to the own kernel

	// Lacking counts the copies of open connections that the kernel lacked. Feed has them.
	Lacking        map[netip.Addr]int
	LacksTemplates bool
	// Stranded counts the copies of open connections whose real server is not in the kernel.
	Stranded map[netip.Addr]int
	Absent   netip.AddrPort // one of those servers
	// Surplus counts the kernel's open connections beyond the Table's. Services with a firewall mark
	// are under the zero address.
	Surplus map[netip.Addr]int

	Withdrawn  map[Server]bool // the absent servers whose entries were withdrawn
	IsPending  bool            // more will be withdrawn within withdrawalDelay
	NeedsAudit bool            // the counters do not prove that the kernel and the Table agree
	NAT        map[Server]Sample
}

// tally counts the live records of one destination and kind.
type tally struct {
	all    int
	copies []*record // those that the kernel must have had during the Observation
	sample *record   // the last one that the own kernel has reported
}

// isSettled reports whether the record was last changed well before an observation of the kernel.
func (r *record) isSettled(observedAt time.Duration) bool {
	return r.storedAt+settleTime <= observedAt && !r.isReplacing
}

// mayHaveExpired reports whether the kernel may have dropped a copy because of its timeout.
func (r *record) mayHaveExpired(now time.Duration) bool {
	if r.entry.isTemplate() {
		return now+time.Second >= r.storedAt+r.entry.Timeout()
	}
	return now+time.Second >= r.expires
}

// Reconcile compares the Table with the kernel's real servers and their counters. It repeats copies
// that the kernel lacks, and withdraws the entries that a holder has lost with their server.
func (t *Table) Reconcile(now time.Duration, o *Observation) *Difference {
	diff := &Difference{
		Lacking: map[netip.Addr]int{}, Stranded: map[netip.Addr]int{}, Surplus: map[netip.Addr]int{},
		Withdrawn: map[Server]bool{}, NAT: map[Server]Sample{}, NeedsAudit: t.needsAudit || len(o.Added) > 0,
	}
	tallies := map[*destination]*[kinds]tally{}
	absent := map[Server][]*record{}
	for r := range t.all {
		if !r.isLive() {
			continue
		}
		d := t.services.find(r.entry)
		if d == nil {
			service, _ := t.services.serviceOf(r.entry)
			server := NewServer(service, r.entry.Real())
			absent[server] = append(absent[server], r)
			continue
		}
		if tallies[d] == nil {
			tallies[d] = &[kinds]tally{}
		}
		t.reconcileRecord(now, o, r, d, &tallies[d][kindOf(r.entry)], diff)
	}
	t.reconcileAbsent(now, absent, diff)
	for server, d := range t.services.destinations {
		if server == d.Server {
			diff.compare(now, d, tallies[d], o.Counters[server])
		}
	}
	return diff
}

// reconcileRecord handles a record whose destination is in the kernel.
func (t *Table) reconcileRecord(now time.Duration, o *Observation, r *record, d *destination, sum *tally, diff *Difference) {
	addedAt, wasAdded := o.Added[d.Server]
	wasAddedToBackup := wasAdded && addedAt <= t.rolesAt && r.origin == received
	switch isCopy := wasAddedToBackup || t.isCopy(r); {
	case r.isReplacing:
	case isCopy && (wasAdded || r.isStranded): // the kernel attaches an entry only when it is fed
		r.isStranded = false
		diff.Feed = append(diff.Feed, r.current(now))
	case isCopy && r.isSettled(o.At) && !r.mayHaveExpired(now) && d.binds(r.entry):
		sum.copies = append(sum.copies, r)
	case isCopy:
	case wasAdded && o.Flushes && r.storedAt < addedAt && !d.isAmbiguous:
		t.withdraw(now, r, reported)
		return
	case r.origin == reported:
		sum.sample = r
	}
	sum.all++
}

// reconcileAbsent handles the records whose destination is not in the kernel.
func (t *Table) reconcileAbsent(now time.Duration, absent map[Server][]*record, diff *Difference) {
	previous := t.absentSince
	t.absentSince = make(map[Server]time.Duration, len(absent))
	for server, records := range absent {
		since, wasAbsent := previous[server]
		if !wasAbsent {
			since = now
		}
		t.absentSince[server] = since
		for _, r := range records {
			switch {
			case t.isCopy(r) && t.role(r.address()) != Holder:
				r.isStranded = true
				diff.strand(r)
			case now < max(since, t.rolesAt)+withdrawalDelay:
				diff.IsPending = true
			default:
				t.withdraw(now, r, reported)
				diff.Withdrawn[server] = true
			}
		}
	}
}

func (diff *Difference) strand(r *record) {
	if !r.entry.isOpen() {
		return
	}
	diff.Stranded[r.address()]++
	if real := r.entry.Real(); !diff.Absent.IsValid() || real.Compare(diff.Absent) < 0 {
		diff.Absent = real
	}
}

// compare checks the counters of one destination. sums is nil if it has no live record.
func (diff *Difference) compare(now time.Duration, d *destination, sums *[kinds]tally, counters Counters) {
	if sums == nil {
		sums = &[kinds]tally{}
	}
	for k := range kinds {
		sum, have := &sums[k], counters.of(k)
		if k == flow && d.Service.Protocol != lvs.UDP {
			have = min(have, sum.all) // the others are closing connections
		}
		diff.NeedsAudit = diff.NeedsAudit || have != sum.all
		lacking := len(sum.copies) - have
		if lacking > 0 { // the counter does not say which
			for _, r := range sum.copies {
				diff.Feed = append(diff.Feed, r.current(now))
			}
		}
		switch {
		case k == template:
			diff.LacksTemplates = diff.LacksTemplates || lacking > 0
			continue
		case lacking > 0:
			diff.Lacking[sum.copies[0].address()] += lacking
		case have > sum.all:
			diff.Surplus[d.Service.Addr] += have - sum.all
		}
		if d.method == lvs.NAT && sum.sample != nil {
			diff.NAT[d.Server] = Sample{sum.sample.entry, diff.NAT[d.Server].Open + sum.all}
		}
	}
}
