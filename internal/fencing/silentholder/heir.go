// Package silentholder decides when a backup claims the lease of a holder that has fallen silent.
//
// A holder with a short lease renews it more often than it sends adverts, so its death shows sooner
// than VRRP's timers would notice. A backup that has missed two renewals becomes an heir. It claims
// the lease before the voters' promises to the holder have ended, so that the voters know all heirs
// by then and can let the best one go first:
//
//	renewals stop ──▶ ping the voters, probe the LAN ──▶ claim, queued ──▶ promises end ──▶ claim, granted
//
// An heir that does not hear a majority of the voters may itself be the node that is cut off, and
// an heir whose LAN does not reply would serve no clients. Such an heir does not claim early, and
// waits for VRRP's timer like any backup.
//
// These rules affect only when a claim is made. The voters (package lease) decide which heir wins,
// and ensure that there is one holder at most. The package is pure: it does no I/O and reads no clock.
package silentholder

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Holder tracks the lease requests of one peer. The zero value is a peer that has sent none.
type Holder struct {
	// Boot identifies the peer's process, as of its last request or ping; 0: unknown.
	Boot uint64
	// LastRequest is when its last request other than a ping arrived; 0: never.
	LastRequest vrrp.Instant
	// Duration is the shortest lease duration in that request.
	Duration time.Duration
	// TwoDurations is set if that request also had a longer duration, for other addresses.
	TwoDurations bool
	// Suspected is set once the peer's silence has been noticed, until its next request.
	Suspected bool

	// claiming is set if the last request claimed addresses, and did not just renew them.
	claiming bool
	// gaveUp is set if the peer has reported since LastRequest that its lease has expired.
	gaveUp bool
}

// Requested records a request, and reports whether it ends a suspicion of the peer.
func (h *Holder) Requested(now vrrp.Instant, r *lease.Request) (wasSuspected bool) {
	if givesUp := h.Suspected && r.Shorten && r.Shortest() < h.Duration; givesUp {
		// A deaf holder says that its lease has expired. Its heirs keep their places and their probes.
		h.Duration = min(h.Duration, now.Sub(h.LastRequest))
		h.gaveUp = true
		return false
	}
	wasSuspected = h.Suspected
	*h = Holder{
		Boot:         r.Boot,
		LastRequest:  now,
		Duration:     r.Shortest(),
		TwoDurations: r.UrgentDuration != 0,
		claiming:     len(r.Claims) > 0,
	}
	return wasSuspected
}

// Grace returns MajorityHeardFor, or 0 if the peer has given up. It has then shortened the promises,
// and an heir that waited would miss the voters' queue.
func (h *Holder) Grace(retry time.Duration) time.Duration {
	if h.gaveUp {
		return 0
	}
	return MajorityHeardFor(retry)
}

// IsMonitored reports whether the peer's last request was for a lease shorter than long, the duration
// that matches VRRP's timers.
func (h *Holder) IsMonitored(long time.Duration) bool { return h.LastRequest != 0 && h.Duration < long }

// SuspectAt returns when to start suspecting the peer, or 0 if it is a suspect already or is not
// monitored.
func (h *Holder) SuspectAt(long time.Duration) vrrp.Instant {
	if h.Suspected || !h.IsMonitored(long) {
		return 0
	}
	return h.LastRequest.Add(h.timeout())
}

// Renewing reports whether the peer is renewing its leases on time. A silence of up to grace is
// always on time.
func (h *Holder) Renewing(now vrrp.Instant, grace time.Duration) bool {
	return !h.claiming && now.Sub(h.LastRequest) <= max(h.timeout(), grace)
}

func (h *Holder) timeout() time.Duration { return SuspectAfter(h.Duration) }

// IsSilent reports whether the peer has been silent for half of its lease. Heirs do not probe
// the LAN before that, so that short stalls of the holder do not use up the ARP budget.
func (h *Holder) IsSilent(now vrrp.Instant) bool {
	return h.LastRequest != 0 && now.Sub(h.LastRequest) >= SilentAfter(h.Duration)
}

// AdvertisedLast reports whether the last advert of an instance came from the given node and was no
// resignation.
func AdvertisedLast(heard senders.Table, node lease.NodeID, sources []netip.Addr) bool {
	last, ok := heard.Latest()
	return ok && last.Priority > 0 && last.IsFrom(node, sources)
}

// Holds reports whether the peer, whose next request is r, holds an address that this node claims.
// node and sources identify the peer, and blocker is the node for which the voters have refused the
// claim. The adverts may be missing or out of order after a start or a stall, so the voters' word also
// counts, unless the peer is only a rival that is still claiming.
func (h *Holder) Holds(r *lease.Request, heard senders.Table, node lease.NodeID, sources []netip.Addr, blocker lease.NodeID) bool {
	last, ok := heard.Latest()
	resigned := ok && last.Priority == 0 && last.IsFrom(node, sources)
	isRival := h.claiming || len(r.Claims) > 0
	return AdvertisedLast(heard, node, sources) || blocker == node && !isRival && !resigned
}

// Replaced reports whether the holder has resigned since its last request, or another node has
// advertised since its lease ended. node and sources identify the holder.
func (h *Holder) Replaced(heard senders.Table, node lease.NodeID, sources []netip.Addr) bool {
	return slices.ContainsFunc(heard, func(a senders.Advert) bool {
		if a.IsFrom(node, sources) {
			return a.Priority == 0 && a.At > h.LastRequest
		}
		return a.Priority > 0 && a.At > h.LastRequest.Add(h.Duration)
	})
}

// Situation is what an heir knows about one group of instances.
type Situation struct {
	// Eligible is set if all instances are backups, may fail over quickly, and see no foreign router.
	Eligible bool
	// Long is the lease duration that matches VRRP's timers.
	Long time.Duration

	// Replaced is set if the holder has resigned, or another node has taken over.
	Replaced bool
	// Claiming is set if this node has an open claim or a lease for the group.
	Claiming bool

	// HearsMajority is set if a majority of the voters has been heard for Holder.Grace.
	HearsMajority bool
	// LANWorks is set if the LAN has carried frames since the holder fell silent.
	LANWorks bool
	// Outranked is set if a router outside the mesh has a higher priority.
	Outranked bool
}

// Action is what an heir does next.
type Action uint8

// The actions of an heir.
const (
	// GiveUp leaves the takeover to VRRP's timer.
	GiveUp Action = iota
	// Wait keeps the heir waiting.
	Wait
	// Claim asks the voters for the lease. The heir keeps waiting, since the claim may fail.
	Claim
)

// Decide returns what the heir of a silent holder does now. An heir that keeps waiting decides again
// after lease.Retry, or after Retry if its claim is denied.
func Decide(now vrrp.Instant, holder *Holder, s *Situation) Action {
	// A voter may still have a long promise to an earlier holder.
	vrrpTimerIsNear := now.Sub(holder.LastRequest) > lease.Promise(s.Long)+lease.ClaimTimeout
	canServe := s.HearsMajority && s.LANWorks
	switch {
	case !s.Eligible || s.Replaced || vrrpTimerIsNear:
		return GiveUp
	case s.Claiming || !canServe || s.Outranked:
		return Wait
	}
	return Claim
}

// Retry returns how long a backup waits after a denied claim, whether or not it is an heir.
//
// Voters that have promised the address to another node, or are starting, have queued the claim and
// will order the backups. Voters that are unreachable have not, so the Skew_Time does, as on the LAN.
func Retry(d *lease.Denied, skew time.Duration) time.Duration {
	retry := d.Retry
	switch {
	case d.Owner != (lease.NodeID{}):
	case d.Ready > 0 && d.Ready <= retry+skew+lease.ClaimTimeout:
		retry = d.Ready
	default:
		retry += skew
	}
	return max(retry, time.Millisecond)
}
