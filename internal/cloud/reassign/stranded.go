package reassign

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// This file decides about a holder that does not have the addresses and fails to move them.

const (
	// strandedTime is how long a holder tries to move the addresses before it yields to their location.
	strandedTime = 3 * time.Second
	// evidenceTime lets a read or a client show that a failed move was carried out after all. It does
	// not exceed the shortest pause between two attempts.
	evidenceTime = time.Second
)

// Confirmation is the latest evidence of where the provider sends the clients: a read, an accepted move,
// or client traffic. It outlasts the term of a holder.
type Confirmation struct {
	At   provider.Target // the machine with all addresses; empty if they are unassigned or divided
	When time.Duration   // 0 if there is no evidence; negative if it predates the origin of the clock
	// Doubted is when the latest move with an unknown result ended; 0 if there was none. Only Confirmed
	// and Confirm use it.
	Doubted time.Duration
}

// Confirmed returns the latest Confirmation, for the other members.
func (m *Machine) Confirmed() Confirmation {
	return Confirmation{At: m.confirmed.At, When: m.confirmed.When, Doubted: m.doubt.last}
}

// Confirm adopts a member's Confirmation, if it is newer than this node's. It reports whether the
// addresses have left this node unnoticed.
func (m *Machine) Confirm(c Confirmation) (hasLeft bool) {
	m.noteUnknown(c.Doubted)
	isNewer := m.confirmed.When == 0 || c.When > m.confirmed.When
	if c.When == 0 || !isNewer {
		return false
	}
	wasHere := m.isConfirmedHere()
	m.confirmed = Confirmation{At: c.At, When: c.When}
	m.beganHere = m.beganHere && m.isConfirmedHere()
	return wasHere && !m.isConfirmedHere()
}

// confirmByMove updates the Confirmation after the provider has accepted a move. A cancelled move counts
// from its start, because another holder may have moved the addresses since.
func (m *Machine) confirmByMove(now time.Duration, to provider.Target, wasCancelled bool) {
	when := now
	if wasCancelled {
		when = max(m.sent, m.read) // a read that ends during a move began before it
	}
	if when >= m.confirmed.When {
		m.confirmed = Confirmation{At: to, When: when}
	}
}

// confirmByRead updates the Confirmation after a read, unless that may show an earlier state.
func (m *Machine) confirmByRead(now time.Duration) {
	if slices.ContainsFunc(m.addresses, func(s addressState) bool { return !s.place.Known }) {
		return
	}
	var at provider.Target
	for n, s := range m.addresses {
		if n > 0 && s.place.At != at {
			at = ""
			break
		}
		at = s.place.At
	}
	isCurrent := m.confirms && m.misses > 0 // no accepted move is still under way
	isSettling := !isCurrent && m.confirmed.When != 0 && now-m.confirmed.When < settling
	hasArrived := m.handover == nil && slices.ContainsFunc(m.addresses, m.isHere)
	if at == m.confirmed.At || hasArrived || !isSettling {
		m.confirmed = Confirmation{At: at, When: now}
	}
}

func (m *Machine) isConfirmedHere() bool { return m.self != "" && m.confirmed.At == m.self }

func (m *Machine) isConfirmedElsewhere() bool { return m.confirmed.When != 0 && !m.isConfirmedHere() }

// isUnconfirmed reports whether this node holds addresses that it has neither moved here nor seen here.
// A holder that has only restarted is not in doubt without a reason.
func (m *Machine) isUnconfirmed() bool {
	isWanted := slices.ContainsFunc(m.addresses, func(s addressState) bool { return s.due != never })
	isPlanned := m.handover != nil && m.had
	hasReason := isWanted || m.isConfirmedElsewhere() || m.isOutdated()
	isConfirmed := m.isConfirmedHere() && !m.isOutdated() && !slices.ContainsFunc(m.members, m.mayHaveMovedUnnoticed)
	return m.holds && !isConfirmed && hasReason && !isPlanned
}

// mayHaveMovedUnnoticed reports whether a member became unreachable as a holder after the latest Confirmation.
func (m *Machine) mayHaveMovedUnnoticed(o Member) bool {
	return o.Holds && o.isSilent() && o.SilentSince > m.confirmed.When
}

// IsBlind reports whether only client traffic can show that the addresses are at this holder. The caller
// should then look for it, and pass it to Confirm.
func (m *Machine) IsBlind() bool {
	hasRead := m.failedReads == 0 && m.read > m.failedAt
	needsFreshClients := m.holds && m.failedReads > 0 && m.isInDoubt()
	return needsFreshClients || (m.isUnconfirmed() && m.misses > 0 && !hasRead)
}

// giveWay yields to a member that can serve the clients, if this node cannot. The member that has the
// addresses goes first, because it needs no provider.
func (m *Machine) giveWay(now time.Duration) {
	isHandedOver := m.handover != nil && (m.handover.agreed || m.handover.done)
	isIgnored := m.had && !m.seen && now-m.since >= m.cfg.Switch // accepted, but not carried out
	isUnderWay := m.had && !m.seen && !m.confirms                // a refused repetition does not cancel it
	isFailing := (m.misses > 0 && !isUnderWay) || isIgnored
	if !isFailing || m.write != nil || isHandedOver {
		return
	}
	if to := m.memberAt(m.confirmed.At); to != nil && to.Heard && to.Healthy && !to.Holds {
		awaited := m.awaitOwnMove(now)
		if at := max(m.attempted+strandedTime, m.failedAt+evidenceTime, awaited); at > now {
			m.sooner(at)
			return
		}
		if awaited != 0 {
			m.overdue++
			m.overdueAt = now
		}
		m.yield(now, to, "its provider does not move it to this node, and "+to.Name+" still has it")
		return
	}
	if m.handover != nil || m.unable == 0 || m.asked < m.unable || m.read < m.asked {
		return
	}
	if slices.ContainsFunc(m.addresses, func(s addressState) bool { return s.due == never || !s.place.Known || s.place.At == m.self }) {
		return
	}
	if to := m.best(func(*Member) bool { return true }); to != nil {
		m.unable = 0
		m.yield(now, to, "its provider does not move it to this node, and "+to.Name+" can request it")
	}
}

// yield hands over without the provider. No move starts meanwhile, as it could collide with the successor's.
func (m *Machine) yield(now time.Duration, to *Member, reason string) {
	wasSent := m.handover != nil && (m.handover.sent || m.handover.partly)
	m.handover = &handover{to: to.Name, target: to.Target, partly: wasSent, done: true, until: now + resignTime}
	m.out = append(m.out, &Yield{To: to.Name, Why: reason})
}

// Declined ends a Yield whose successor cannot take over. This node tries the provider again first.
func (m *Machine) Declined(now time.Duration, to string, reason error) {
	if m.handover != nil && m.handover.to == to {
		m.attempted = now
		m.keep(now, reason)
	}
}
