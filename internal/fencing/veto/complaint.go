package veto

import "github.com/keepmesh/keepmesh/vrrp"

// unheardNotice is a backup's open complaint to a holder whose address is silent.
type unheardNotice struct {
	to *member // the holder; nil: there is no complaint
	// Each probe gives the complaint a new nonce. Replies to the previous one still count.
	nonce, previousNonce uint64

	sentAt  vrrp.Instant // when this nonce was first sent
	retryAt vrrp.Instant // when it is resent; 0: never
	left    int          // the transmissions that remain
	// until is when this node takes over: the holder's deadline for a reply or, after yielded, the end
	// of this node's Skew_Time. It is 0 once the holder has declined, and for a weak complaint.
	until vrrp.Instant

	yielded   bool         // the holder has released the address, or split is set
	split     bool         // the holder stays master on another part of the LAN
	declined  bool         // the holder stays master, which status shows
	repliedAt vrrp.Instant // when it last declined; only a later probe justifies a new complaint

	weak  bool // no neighbour replies either, so the fault may be this node's
	early bool // it comes from an early round, and a refusal raises no alarm
}

// awaitsHolder reports whether a complaint will lead to a takeover at notice.until.
func (m *Machine) awaitsHolder() bool { return m.backup.notice.to != nil && m.backup.notice.until != 0 }

// endNotice closes a complaint whose time is up, and returns the reason for the takeover. A holder
// that has not replied may stay master without reaching the LAN. Both are master then, as they
// would be without a mesh.
func (m *Machine) endNotice(now vrrp.Instant) Verdict {
	u := m.backup.notice
	m.backup.notice = unheardNotice{}
	switch {
	case u.split:
		return Split
	case u.yielded:
		return Yielded
	}
	u.to.apart, u.to.ignored = false, m.advertisesOnMesh(now, u.to)
	return NoReply
}

// shouldComplain reports whether the holder should test its LAN because its address does not reply
// here. The complaint is weak if no other host replies either. A node that has lost its link does not
// complain, because it could not serve in the holder's place.
func (m *Machine) shouldComplain(v Verdict) (complains, weak bool) {
	if m.cfg.Probe == ProbeOff || m.backup.confirmed == nil || m.links.Lost {
		return false, false
	}
	switch {
	case v == NotHeard:
		return true, false
	case v == TwoHolders && m.lesserServes():
		e := m.backup.detail.Evidence
		return e == VIPAnswers || e == NeighbourAnswers, false
	case v == Isolated, v == Vetoed && m.backup.detail.Evidence != VIPAnswers && m.lastProbe().got:
		return true, true
	}
	return false, false
}

// released invalidates the evidence that the member holds.
func (p *member) released() { p.meshAt, p.lastMeshAdvert, p.asked = 0, 0, 0 }

// complain sends Unheard to the holder, with a new nonce for each probe, and resends it until there
// is a reply.
//
// The nonce of an early round is reused, because a holder shuts when a majority repeats its
// complaint with a new nonce, and early rounds must not hasten that. Weak complaints are so far
// apart that they never count as repeated, and they do not time out.
func (m *Machine) complain(now vrrp.Instant, weak bool) {
	b := &m.backup
	u := &b.notice
	pause := m.interval
	if weak || m.lesserServes() {
		pause = 4 * m.interval
	}
	if u.to != nil && (u.until != 0 || now < u.sentAt.Add(pause) || m.lastProbe().at <= u.repliedAt) {
		return
	}
	if u.to == nil {
		// A reply of the address withdraws a complaint, but does not end the pause.
		last := b.confirmed.complainedAt
		if isPausing := last > b.lanAt && now < last.Add(pause); weak && isPausing {
			return
		}
		*u = unheardNotice{to: b.confirmed}
	}
	u.to.complainedAt = now
	if !u.early {
		u.previousNonce, u.nonce = u.nonce, m.nextNonce()
	}
	u.sentAt, u.until = now, 0
	u.left = repeats + 1
	u.weak, u.early = weak, b.round.early
	if !weak {
		// If the address replied a moment ago, its host may only be paused.
		u.until = now.Add(m.interval)
		if b.vipAt != 0 {
			u.until = max(u.until, b.vipAt.Add(m.downInterval()))
		}
	}
	m.sendUnheard(now)
}

func (m *Machine) sendUnheard(now vrrp.Instant) {
	u := &m.backup.notice
	u.left--
	u.retryAt = 0
	if u.left > 0 {
		u.retryAt = now.Add(m.interval / (repeats + 1))
	}
	a := &SendUnheard{To: u.to.id, Nonce: u.nonce}
	if !u.weak {
		a.Reaches = m.lastProbe().hosts
	}
	m.emit(a)
}

func (m *Machine) isReplyToComplaint(from NodeID, nonce uint64) bool {
	u := &m.backup.notice
	knownNonce := nonce == u.nonce || nonce == u.previousNonce && nonce != 0
	return m.isBackup() && u.to != nil && u.to.id == from && knownNonce
}

// onYield takes over after the Skew_Time, as after a resignation, so that the best of the
// complaining backups goes first. It does not wait beyond VRRP's own timer.
func (m *Machine) onYield(now vrrp.Instant, e *Yield) {
	u := &m.backup.notice
	if !m.isReplyToComplaint(e.From, e.Nonce) || u.yielded {
		return
	}
	u.to.released()
	m.yielded(now)
}

func (m *Machine) yielded(now vrrp.Instant) {
	u := &m.backup.notice
	u.yielded, u.declined = true, false
	u.retryAt, u.until = 0, now.Add(m.skew)
	if end := m.backup.lanAt.Add(m.downInterval()); m.backup.lanHeard && end > now {
		u.until = min(u.until, end)
	}
}

func (m *Machine) onDecline(now vrrp.Instant, e *Decline) {
	u := &m.backup.notice
	if !m.isReplyToComplaint(e.From, e.Nonce) || u.yielded {
		return
	}
	u.until, u.retryAt = 0, 0
	u.declined = !u.weak && !u.early
	u.repliedAt = now
	if u.weak || u.early || m.lesserServes() {
		return
	}
	m.alarm(&Alarm{Kind: DeclinedAlarm, Node: e.From})
}
