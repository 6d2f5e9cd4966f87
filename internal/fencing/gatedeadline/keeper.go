// Package gatedeadline computes until when the addresses of a holder may answer, so that those of a
// stalled process go silent before a successor takes over.
//
// A [Keeper] turns adverts and lease renewals into [Deadlines], which the gate in the kernel
// enforces. Deadlines use the clock that keeps running while the machine is suspended.
//
// The package is pure. The vrrp process and the simulator both use it.
package gatedeadline

import (
	"math"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Open is the deadline of addresses that may always answer.
const Open = math.MaxUint64

// Deadlines is the table of deadlines that the gate in the kernel enforces. Guards are numbered
// from 1, and deadlines are in nanoseconds.
type Deadlines interface {
	Guards() int
	Until(guard int) uint64
	Set(guard int, until uint64)
	Settle() // applies the deadlines that were set
}

// Holder is the state of one instance that its deadline depends on.
type Holder struct {
	ID       vrrp.InstanceID
	Interval time.Duration // the advert interval
	Timeout  time.Duration // how long the addresses may answer after an advert; 0 if unlimited
	Leases   bool          // the instance may hold only with a lease
	LeaseEnd vrrp.Instant  // when the lease expires; 0 if there is no expiry
	Holding  bool
	// OnlyMembers is set if every known router waits for the lease, so that Timeout need not apply.
	OnlyMembers bool
	// Stays is set if an address also belongs to the host and so remains configured while the
	// instance does not hold. It must not answer then.
	Stays bool

	lastAdvert vrrp.Instant // the last advert that moved the deadline
}

// Guard returns the instance's number in [Deadlines].
func (h *Holder) Guard() int { return int(h.ID) + 1 }

// Guarded reports whether the addresses may have to be silenced while they are configured.
func (h *Holder) Guarded() bool { return h.Timeout > 0 || h.Leases || h.Stays }

// reserve is the margin between the deadline and the takeover by the first backup.
const reserve = 3 // in tenths of an advert interval

// Timeout returns how long the addresses of an instance may answer after an advert, or 0 if there
// is no limit. An address owner has no limit, because its host must remain reachable for repairs.
// Neither has an instance whose backups wait for only one interval, which leaves no margin between
// a late advert and the takeover.
func Timeout(c *vrrp.InstanceConfig) time.Duration {
	if c.Priority == vrrp.Owner || c.DownTimerAdverts < 2 || c.Key.FaultOnly != "" {
		return 0
	}
	return c.AdvertInterval * time.Duration(10*c.DownTimerAdverts-reserve) / 10
}

// Keeper maintains the deadlines. The zero value has no gate and does nothing.
type Keeper struct {
	Deadlines Deadlines // nil if there is no gate
	// Slept is the total time that the machine was suspended. The clock of the deadlines is ahead
	// of the clock of the timers by this much.
	Slept  time.Duration
	lapses []lapse
}

// lapse is a holder that resumed after its deadline. Its gate stays shut for a moment, so that a
// node that has taken over can hear its advert and release the addresses.
type lapse struct {
	id vrrp.InstanceID
	at vrrp.Instant // when the addresses may answer again
}

// releaseTime is the length of a lapse, unless the advert interval is shorter. It allows for
// another process on a busy machine to wake up and remove an address.
const releaseTime = 30 * time.Millisecond

func (k *Keeper) clock(at vrrp.Instant) time.Duration { return time.Duration(at) + k.Slept }

func (k *Keeper) guards(h *Holder) bool {
	return k.Deadlines != nil && h.Guarded() && h.Guard() <= k.Deadlines.Guards()
}

// until returns the deadline of a holder, which is the advert timeout or the lease expiry,
// whichever comes first. Among members the lease alone decides.
func (k *Keeper) until(h *Holder) uint64 {
	until := uint64(Open)
	leaseDecides := h.Leases && h.LeaseEnd != 0 && h.OnlyMembers
	if h.Timeout > 0 && !leaseDecides {
		until = uint64(k.clock(h.lastAdvert) + h.Timeout)
	}
	if h.Leases && h.LeaseEnd != 0 {
		until = min(until, uint64(k.clock(h.LeaseEnd)))
	}
	return until
}

// Advertised extends the deadline after an advert. A suspension that has not been noticed yet only
// shortens the deadline, until the next advert. The caller must call Settle.
func (k *Keeper) Advertised(at vrrp.Instant, h *Holder) {
	switch {
	case !k.guards(h):
	case k.expired(at, h) && !h.Leases:
		k.lapsed(at, h)
	default:
		h.lastAdvert = at
		k.Deadlines.Set(h.Guard(), k.until(h))
	}
}

// Renewed updates the deadline after the lease expiry has changed. The caller must call Settle.
func (k *Keeper) Renewed(h *Holder) {
	if h.Holding && k.guards(h) {
		k.Deadlines.Set(h.Guard(), k.until(h))
	}
}

// Holds must be called before the addresses are added. Normally the preceding advert has set their
// deadline. If the lease expired during a stall, no advert was sent, and Holds shuts the gate.
func (k *Keeper) Holds(at vrrp.Instant, h *Holder) {
	if h.Leases && h.LeaseEnd != 0 && h.LeaseEnd <= at && k.guards(h) {
		k.Deadlines.Set(h.Guard(), uint64(k.clock(h.LeaseEnd)))
		k.Deadlines.Settle()
	}
}

// Released opens the gate of an instance that no longer holds, or shuts it if an address stays
// configured. The caller must call Settle.
func (k *Keeper) Released(h *Holder) {
	until := uint64(Open)
	if h.Stays {
		until = longAgo
	}
	if k.Deadlines != nil && h.Guard() <= k.Deadlines.Guards() {
		k.Deadlines.Set(h.Guard(), until)
	}
}

// OpenUntil lets the addresses of an instance that does not hold answer until the given time.
func (k *Keeper) OpenUntil(end vrrp.Instant, h *Holder) {
	if k.guards(h) {
		k.Deadlines.Set(h.Guard(), uint64(k.clock(end)))
		k.Deadlines.Settle()
	}
}

// Left sets the deadline that remains after the process exits. Addresses that need a lease stay
// silent. Any other address belongs to the host and must remain reachable for repairs. The caller
// must call Settle.
func (k *Keeper) Left(h *Holder) {
	last := *h
	last.Stays = h.Stays && h.Leases
	k.Released(&last)
}

// longAgo is a deadline that has always passed.
const longAgo = 1

// Woke starts a lapse after a suspension, without waiting for the next advert. Call it once the
// packets that were queued have been processed.
func (k *Keeper) Woke(at vrrp.Instant, h *Holder) {
	if h.Timeout > 0 && !h.Leases && k.guards(h) && k.expired(at, h) {
		k.lapsed(at, h)
	}
}

// Settle applies the deadlines that were changed.
func (k *Keeper) Settle() {
	if k.Deadlines != nil {
		k.Deadlines.Settle()
	}
}

// expired reports whether the gate has shut for a holder.
func (k *Keeper) expired(at vrrp.Instant, h *Holder) bool {
	return h.Holding && k.Deadlines.Until(h.Guard()) < uint64(k.clock(at))
}

// SilentFor returns for how long the gate has silenced a holder's addresses, or 0 if they answer.
func (k *Keeper) SilentFor(now vrrp.Instant, h *Holder) time.Duration {
	if !k.guards(h) || !k.expired(now, h) || k.Deadlines.Until(h.Guard()) <= longAgo {
		return 0
	}
	return k.clock(now) - time.Duration(k.Deadlines.Until(h.Guard()))
}

func (k *Keeper) lapsed(now vrrp.Instant, h *Holder) {
	if !k.Shut(h.ID) {
		k.lapses = append(k.lapses, lapse{h.ID, now.Add(min(releaseTime, h.Interval))})
	}
}

// Shut reports whether the instance is in a lapse, during which announcing its addresses is
// pointless.
func (k *Keeper) Shut(id vrrp.InstanceID) bool {
	return slices.ContainsFunc(k.lapses, func(l lapse) bool { return l.id == id })
}

// Due ends the next lapse that is due and returns its instance. The result opened is false if none
// is due.
func (k *Keeper) Due(now vrrp.Instant) (id vrrp.InstanceID, opened bool) {
	if len(k.lapses) == 0 || k.lapses[0].at > now {
		return 0, false
	}
	id = k.lapses[0].id
	k.lapses = k.lapses[1:]
	return id, true
}

// Reopen opens the gate of an instance that Due has returned and that still holds.
func (k *Keeper) Reopen(now vrrp.Instant, h *Holder) {
	if k.guards(h) {
		h.lastAdvert = now
		k.Deadlines.Set(h.Guard(), k.until(h))
		k.Deadlines.Settle()
	}
}

// Deadline returns when Due must be called next, or 0 if there is no lapse.
func (k *Keeper) Deadline() vrrp.Instant {
	if len(k.lapses) == 0 {
		return 0
	}
	return k.lapses[0].at // lapses end roughly in the order in which they began
}
