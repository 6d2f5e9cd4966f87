package defence

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// maxRivals bounds the entries for the claimants of an instance. The last one is shared by all further claimants.
	maxRivals = 8
	// successorTime is how long after a gain a node insists on the last announcement. The previous holder may
	// release 5 s late.
	successorTime = 6 * time.Second
	// previousHolderDelay is how soon after a gain a previous holder that defends the address has claimed it.
	// A master that appears later has gained the address more recently than this node.
	previousHolderDelay = time.Second
	// moveTime is how long after a gain a member's claim is no conflict. The kernel of the previous holder uses
	// the address until it is released.
	moveTime = 250 * time.Millisecond
)

// Machine defends the addresses of one instance. Its zero value is ready for use.
type Machine struct {
	rivals   []*rival
	gainedAt vrrp.Instant // when the instance last gained addresses; 0: never
	actions  []Action     // reused
}

// TookOver is called when the instance has become master.
func (m *Machine) TookOver(now vrrp.Instant) { m.rivals, m.gainedAt = nil, now }

// Gained is called when a reload has added addresses to a master.
func (m *Machine) Gained(now vrrp.Instant) { m.gainedAt = now }

// Released is called when the instance has released all its addresses.
func (m *Machine) Released() { m.rivals = nil }

// Retain is called when a reload has changed the addresses of a master. isHeld selects those that remain.
func (m *Machine) Retain(isHeld func(Address) bool) {
	m.rivals = slices.DeleteFunc(m.rivals, func(r *rival) bool {
		r.retain(isHeld)
		return len(r.addresses) == 0
	})
}

// Claimed takes a claim. Its effects are due later.
func (m *Machine) Claimed(now vrrp.Instant, c *Claim) {
	r := m.rivalOf(now, c)
	r.isIntruder = c.IsLeased && !c.IsMember
	x := r.exchangeOf(now, c.Address)
	r.noteClaim(now)
	if c.IsStalled {
		r.probeAgain()
		return
	}
	x.noteClaim(now)
	r.quietUntil = max(r.quietUntil, x.quietUntil())
	isMove := c.IsMember && m.hasGainedWithin(now, moveTime)
	if r.noticeAt == 0 && !isMove && c.NotBefore <= now {
		r.noticeAt, r.noticed = now.Add(answerDelay), c.Address
	}
	switch {
	case m.yields(now, r, x):
		r.probeAgain()
	case x.dueAt == 0:
		x.dueAt = max(x.nextAnswer(now), c.NotBefore)
		r.dueAt = vrrp.Earliest(r.dueAt, x.dueAt)
	}
}

// rivalOf returns the entry of a claimant.
func (m *Machine) rivalOf(now vrrp.Instant, c *Claim) *rival {
	at := slices.IndexFunc(m.rivals, func(r *rival) bool { return r.mac == c.MAC })
	isFull := len(m.rivals) >= maxRivals-1
	if at < 0 && isFull {
		at = slices.IndexFunc(m.rivals, func(r *rival) bool { return r.isShared })
	}
	if at >= 0 {
		return m.rivals[at]
	}
	r := newRival(now, c.MAC, c.Address)
	r.isShared = isFull
	m.rivals = append(m.rivals, r)
	return r
}

// yields reports whether a rival keeps the last announcement, until it has gone.
func (m *Machine) yields(now vrrp.Instant, r *rival, x *exchange) bool {
	if r.presence == replying && x.hasSettled(now) && !r.isIntruder {
		return true
	}
	return !m.isSuccessorOf(now, r) && (r.presence == hidden || x.isDefended)
}

// isSuccessorOf reports whether a rival may be the previous holder, which is about to release the address.
func (m *Machine) isSuccessorOf(now vrrp.Instant, r *rival) bool {
	return m.hasGainedWithin(now, successorTime) && r.began.Sub(m.gainedAt) < previousHolderDelay
}

func (m *Machine) hasGainedWithin(now vrrp.Instant, d time.Duration) bool {
	return m.gainedAt != 0 && now.Sub(m.gainedAt) < d
}

// Deadline returns when Due must be called, or 0.
func (m *Machine) Deadline() (first vrrp.Instant) {
	for _, r := range m.rivals {
		first = vrrp.Earliest(first, r.dueAt, r.noticeAt, r.pollAt)
	}
	return first
}

// Due returns the actions that are due. They are valid until the next call.
func (m *Machine) Due(now vrrp.Instant, adverts Adverts) []Action {
	m.actions = m.actions[:0]
	for _, r := range m.rivals {
		if r.dueAt != 0 && r.dueAt <= now {
			m.answer(now, r)
		}
		if r.noticeAt != 0 && r.noticeAt <= now {
			m.notice(r)
		}
		if r.pollAt <= now {
			m.follow(now, r, adverts)
		}
	}
	m.rivals = slices.DeleteFunc(m.rivals, func(r *rival) bool { return r.hasEnded(now, adverts) })
	return m.actions
}

// answer emits the answers to a rival that are due.
func (m *Machine) answer(now vrrp.Instant, r *rival) {
	r.dueAt = 0
	for _, a := range r.addresses {
		x := r.exchanges[a]
		if x.dueAt == 0 || x.dueAt > now {
			r.dueAt = vrrp.Earliest(r.dueAt, x.dueAt)
			continue
		}
		m.noteAnswer(now, a)
		m.emit(Answer, r, a)
	}
}

// noteAnswer records an answer, which serves all rivals that wait for one.
func (m *Machine) noteAnswer(now vrrp.Instant, a Address) {
	for _, r := range m.rivals {
		x := r.exchanges[a]
		if x == nil || x.dueAt == 0 {
			continue
		}
		x.answeredAt, x.dueAt = now, 0
		x.isOpen = false
		if !m.isSuccessorOf(now, r) {
			x.answers++
		}
		r.quietUntil = max(r.quietUntil, x.quietUntil())
		r.probeAgain()
	}
}

// notice emits the actions for a claim that has outlasted answerDelay.
func (m *Machine) notice(r *rival) {
	r.noticeAt = 0
	m.emit(HearOwner, r, r.noticed)
	if !r.isReported {
		r.isReported = true
		m.emit(Report, r, r.noticed)
	}
}

func (m *Machine) emit(kind Kind, r *rival, a Address) {
	m.actions = append(m.actions, Action{Kind: kind, Address: a, MAC: r.mac})
}

// Probed takes the result of a StartProbe or PollProbe, and reports whether the caller must do as for Announce.
func (m *Machine) Probed(now vrrp.Instant, mac MAC, result ProbeResult) (announces bool) {
	at := slices.IndexFunc(m.rivals, func(r *rival) bool { return r.mac == mac && r.isProbing })
	if at < 0 || result == Pending {
		return false
	}
	r := m.rivals[at]
	if result == Silent {
		return r.noteSilence(now)
	}
	if r.presence != replying && r.noticeAt == 0 { // its claims may all have been taken for a move
		r.noticeAt, r.noticed = now, r.target
	}
	r.noteReply(now)
	return false
}

// IsProbing reports whether a round of probes for a claimant is running.
func (m *Machine) IsProbing(mac MAC) bool {
	return slices.ContainsFunc(m.rivals, func(r *rival) bool { return r.mac == mac && r.isProbing })
}

// Duplicates returns the claimants that reply to probes, each with the address that is probed.
func (m *Machine) Duplicates() (list []Duplicate) {
	for _, r := range m.rivals {
		if r.presence == replying {
			list = append(list, Duplicate{Address: r.target, MAC: r.mac, Began: r.began, Replied: r.repliedAt})
		}
	}
	return list
}

// Inherit continues a conflict that the previous process had before a restart. The rival counts as present, and
// its claims for the address stay unanswered, until it misses the probes.
func (m *Machine) Inherit(now vrrp.Instant, d Duplicate) {
	r := m.rivalOf(now, &Claim{Address: d.Address, MAC: d.MAC})
	r.exchangeOf(now, d.Address).began = d.Began
	r.began, r.isReported = d.Began, true
	r.noteReply(d.Replied)
	r.noticeAt, r.noticed = now, d.Address
}
