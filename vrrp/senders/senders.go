// Package senders remembers the last advert of each router that speaks for a VRRP instance.
//
// The speaker fills one Table per instance. Status shows it, and the packages that decide who may
// hold an address use it as evidence. The package is pure: it does no I/O and reads no clock.
package senders

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Advert is the last advert of one sender on one wire.
type Advert struct {
	Wire   vrrp.Wire
	Source netip.Addr
	// Node is the ID of the mesh member that sent the advert on the peer link. It is zero on the LAN.
	Node [16]byte
	// Priority is 0 if the sender resigned.
	Priority uint8
	// UsualPriority is the sender's last priority other than 0. Table.Record sets it.
	UsualPriority uint8
	// At is when the advert arrived.
	At vrrp.Instant
	// Released is set if the sender, a member, has reported since that it removed the addresses. A
	// holder that concedes to its successor sends no resignation.
	Released bool
	// Foreign is set for a router of another cluster that uses the same VRID and is obeyed anyway.
	Foreign bool
	// SameAddresses is set if the advert lists exactly the instance's addresses. A reload that
	// changes the instance clears it.
	SameAddresses bool
	// Addresses is the advert's list if that differs from the instance's. It is recorded only while
	// this node may run an outdated configuration.
	Addresses []netip.Addr
	// SharedAt is when an advert of this sender last listed any address of the instance; 0: never.
	// It never decreases.
	SharedAt vrrp.Instant

	// serial orders adverts with the same At. Those that were queued during a stall are read together.
	serial uint64
	// heldAt is when the last advert other than a resignation arrived; 0: never.
	heldAt vrrp.Instant
}

// IsFrom reports whether the sender is the member with the given ID and source addresses.
func (a *Advert) IsFrom(node [16]byte, sources []netip.Addr) bool {
	return a.Node == node || slices.Contains(sources, a.Source)
}

// Table has one Advert for each combination of wire, source and node, and at most Max in all.
type Table []Advert

// Max bounds the memory that a flood of senders can take for one instance.
const Max = 8

// Record stores an advert. In a full table it replaces the sender that was heard longest ago.
// previous is the arrival time of the same sender's previous advert, or 0 if the sender is new.
func (t *Table) Record(a Advert) (previous vrrp.Instant) {
	list := *t
	a.UsualPriority = a.Priority
	if a.Priority > 0 {
		a.heldAt = a.At
	}
	for n := range list {
		a.serial = max(a.serial, list[n].serial+1)
	}
	oldest := 0
	for n := range list {
		old := &list[n]
		if old.Wire == a.Wire && old.Source == a.Source && old.Node == a.Node {
			if a.Priority == 0 {
				a.UsualPriority, a.heldAt = old.UsualPriority, old.heldAt
			}
			a.SharedAt = max(a.SharedAt, old.SharedAt)
			previous = old.At
			*old = a
			return previous
		}
		if old.At < list[oldest].At {
			oldest = n
		}
	}
	if len(list) < Max {
		*t = append(list, a)
	} else {
		list[oldest] = a
	}
	return 0
}

// RecordRelease sets Advert.Released for a member, until its next advert.
func (t Table) RecordRelease(node [16]byte, sources []netip.Addr) {
	for n := range t {
		if t[n].IsFrom(node, sources) {
			t[n].Released = true
		}
	}
}

// ForgetAddresses drops the cached comparisons with the instance's addresses, which are stale once
// a reload has changed the instance.
func (t Table) ForgetAddresses() {
	for n := range t {
		t[n].SameAddresses = false
		t[n].Addresses = nil
	}
}

// Latest returns the advert that arrived last, or false if the table is empty.
func (t Table) Latest() (Advert, bool) {
	if len(t) == 0 {
		return Advert{}, false
	}
	byArrival := func(a, b Advert) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.serial, b.serial)) }
	return slices.MaxFunc(t, byArrival), true
}

// HasSuccessor reports whether a member has resigned on the peer link, and another router has
// advertised since, later than the member itself. A member whose process has crashed repeats that resignation on the LAN when it is
// back, for the routers outside the mesh.
func (t Table) HasSuccessor(source netip.Addr) bool {
	at := slices.IndexFunc(t, func(a Advert) bool { return a.Wire == vrrp.Mesh && a.Source == source })
	if at < 0 || t[at].Priority != 0 {
		return false
	}
	last := slices.MaxFunc(t, func(a, b Advert) int { return cmp.Compare(a.heldAt, b.heldAt) })
	return last.Source != source && last.Priority > 0 && last.At > t[at].At
}

// LastOnLAN returns when the LAN last carried an advert, or 0.
func (t Table) LastOnLAN() (at vrrp.Instant) {
	for n := range t {
		if t[n].Wire == vrrp.LAN {
			at = max(at, t[n].At)
		}
	}
	return at
}

// IsMember reports whether a current member of the mesh sends its adverts from an address.
type IsMember func(source netip.Addr) bool

// IsOutsider reports whether source belongs to a router outside the mesh, such as a keepalived. A
// sender that was ever heard on the peer link is no outsider, even if it has since left the mesh.
func (t Table) IsOutsider(source netip.Addr, isMember IsMember) bool {
	return !isMember(source) && !slices.ContainsFunc(t, func(a Advert) bool {
		return a.Wire == vrrp.Mesh && a.Source == source
	})
}

// ForgetOutsider drops a sender that was only heard on the LAN, because a member has turned out to have had
// its address.
func (t *Table) ForgetOutsider(source netip.Addr) {
	if t.IsOutsider(source, func(netip.Addr) bool { return false }) {
		*t = slices.DeleteFunc(*t, func(a Advert) bool { return a.Source == source })
	}
}

// OutsiderOutranks reports whether an outsider has advertised a higher priority. It would preempt
// this node right after a takeover.
func (t Table) OutsiderOutranks(priority uint8, isMember IsMember) bool {
	return slices.ContainsFunc(t, func(a Advert) bool {
		return a.UsualPriority > priority && t.fromOutsider(&a, isMember)
	})
}

// outsiderMemory is how long an outsider counts after its last advert. It is long because a backup
// sends no adverts.
const outsiderMemory = 24 * time.Hour

// HasOutsider reports whether an outsider has advertised the instance within the last day.
func (t Table) HasOutsider(now vrrp.Instant, isMember IsMember) bool {
	return slices.ContainsFunc(t, func(a Advert) bool {
		return now.Sub(a.At) < outsiderMemory && t.fromOutsider(&a, isMember)
	})
}

func (t Table) fromOutsider(a *Advert, isMember IsMember) bool {
	return a.Wire == vrrp.LAN && !a.Foreign && t.IsOutsider(a.Source, isMember)
}
