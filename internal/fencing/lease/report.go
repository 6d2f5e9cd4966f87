package lease

import (
	"math/bits"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// This file decides how often a Holder reports its leases. A report that is left out only makes the
// caller use an earlier end.

// worthReporting reports whether an expiry has advanced by a quarter of a renewal interval since it
// was last reported.
func worthReporting(current, reported vrrp.Instant, duration time.Duration) bool {
	return current.Sub(reported) >= duration/(4*Renewals)
}

// currentLease returns the lease that the grants of a group's held addresses support now.
func (h *Holder) currentLease(e *group) Won {
	return Won{ID: e.id, Epoch: e.epoch, Until: h.support(e, false), Stay: h.stay(e.grantedHeld(), e.urgent)}
}

// report emits Won for a group.
func (h *Holder) report(e *group, w Won) {
	e.until, e.stay = w.Until, w.Stay
	h.out = append(h.out, &w)
}

// reportedUntil returns the latest end that Won or Renewed may have reported for a group.
func (h *Holder) reportedUntil(e *group) vrrp.Instant {
	return max(e.until, h.reportedEnd.Of(e.urgent))
}

// reportExtension emits Won for a held group whose lease has advanced far enough.
func (h *Holder) reportExtension(now vrrp.Instant, e *group) {
	w := h.currentLease(e)
	extended := worthReporting(w.Until, e.until, h.choiceFor(e.urgent).duration) || worthReporting(w.Stay, e.stay, h.longDuration)
	if w.Until > now && extended {
		h.report(e, w)
	}
}

// reportRenewal emits Renewed in the steady state if the leases were extended. It returns false if
// the groups must be evaluated instead.
func (h *Holder) reportRenewal() bool {
	if h.steady == 0 {
		return false
	}
	until := h.grants.CommonSupport()
	if h.stay(h.steady, true).Sub(h.reportedStay) >= h.longDuration/Renewals || until.Rest.Sub(h.reportedEnd.Rest) >= h.longDuration/Renewals {
		return false // time for another Won for each group
	}
	if worthReporting(until.Urgent, h.reportedEnd.Urgent, h.urgent.duration) ||
		worthReporting(until.Rest, h.reportedEnd.Rest, h.rest.duration) {
		h.reportedEnd = until
		h.out = append(h.out, &Renewed{Until: until.Rest, Urgent: until.Urgent})
	}
	return true
}

// steadyMask returns the voters that have granted every address, if they are a majority, all groups
// are held and no claim or release is pending. Otherwise it returns 0. In the steady state,
// renewals skip the groups.
func (h *Holder) steadyMask() uint32 {
	if len(h.freed) > 0 || len(h.groups) == 0 {
		return 0
	}
	all := uint32(1)<<len(h.voters) - 1
	for _, e := range h.groups {
		if !e.held || e.reclaimed || !e.isWhole() {
			return 0
		}
		all &= e.grantedHeld()
	}
	if bits.OnesCount32(all) < h.majority() {
		return 0
	}
	return all
}

// stay returns when a majority will not have answered for the long duration. Until then an expired
// lease may still be renewed.
func (h *Holder) stay(mask uint32, isUrgent bool) vrrp.Instant {
	return h.grants.MajorityOf(mask, func(n int) vrrp.Instant {
		return max(h.grants.Until(n).Of(isUrgent), h.voters[n].roundAt.Add(h.longDuration))
	})
}
