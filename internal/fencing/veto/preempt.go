package veto

import "github.com/keepmesh/keepmesh/vrrp"

// A master yields to a higher priority that it hears on the peer link. So a node whose LAN is dead
// must not preempt, or nobody would serve the clients. With plain VRRP the master would never hear
// such a node.

// onPreempt answers a Router that wants to preempt. If the holder hears the peer link, this node's
// LAN and sending must be known to work. Usually startEarlyChecks has tested them by now.
func (m *Machine) onPreempt(now vrrp.Instant) {
	b := &m.backup
	block := NotBlocked
	works, known := m.ownLAN(now)
	sendTested := m.sending.tested != 0 && now.Sub(m.sending.tested) < m.interval
	advertisesOnMesh := b.holder != nil && b.holder.meshAt != 0 && now.Sub(b.holder.meshAt) <= 2*m.interval
	holderOnMesh := advertisesOnMesh || m.anyHolderConfirmed(now)
	switch {
	case now < m.holder.holdOffUntil:
		block = HoldOffRuns
	case m.links.Lost && holderOnMesh:
		if !m.holderHasNoLink(now) {
			block = Unanswered
		}
	case m.cfg.Probe == ProbeOff || !holderOnMesh:
	case sendTested && m.sending.outcome == TestFailed:
		block = CannotSend
	case known && !works:
		block = Unanswered
	case sendTested && known:
	default:
		m.emit(&Refuse{Verdict: Waiting, Retry: m.interval})
		b.preemptPending = true
		m.testSending(now)
		m.startTest(now, m.interval/2)
		return
	}
	switch block {
	case NotBlocked:
		m.emit(&Permit{Reason: "preemption"})
	case HoldOffRuns:
		m.emit(&Refuse{Verdict: blocks[block].verdict, Retry: min(m.holder.holdOffUntil.Sub(now), m.downInterval())})
	case Unanswered, CannotSend:
		m.emit(&Refuse{Verdict: blocks[block].verdict, Retry: m.interval})
	}
	m.blockPreemption(now, block)
}

// ownLAN reports whether this node's LAN works, if a test or a probe of the last interval tells. A
// LAN that cannot be probed counts as working.
func (m *Machine) ownLAN(now vrrp.Instant) (works, known bool) {
	if l := &m.lan; max(l.passed, l.failed) != 0 && now.Sub(max(l.passed, l.failed)) < m.interval {
		return l.failed == 0, true
	}
	p := m.lastProbe()
	if !p.got || now.Sub(p.at) > m.interval {
		return false, false
	}
	return !p.usable || p.vip || p.neighbour || m.backup.proxied, true
}

// preemptTested finishes a preemption that was waiting for the LAN test.
func (m *Machine) preemptTested(now vrrp.Instant) {
	b := &m.backup
	if !b.preemptPending {
		return
	}
	b.preemptPending = false
	switch {
	case m.sending.outcome == TestFailed:
		m.blockPreemption(now, CannotSend)
	case m.lan.failed != 0:
		m.blockPreemption(now, Unanswered)
	default:
		m.emit(&Takeover{Preempt: true})
		m.blockPreemption(now, NotBlocked)
	}
}

// preemptTestAt returns when to test the LAN for a preemption that the Router will ask for, or 0.
func (m *Machine) preemptTestAt() vrrp.Instant {
	b := &m.backup
	willPreempt := b.lower && !m.cfg.NoPreempt
	needsTest := m.cfg.Probe != ProbeOff && b.holder != nil && b.holder.meshAt != 0
	if !willPreempt || !needsTest || b.preemptTestedAt >= b.timerStart {
		return 0
	}
	return b.timerStart.Add(m.downInterval() - m.interval/2)
}

// blockPreemption sets the reason why the holder is not preempted, or clears it.
func (m *Machine) blockPreemption(now vrrp.Instant, block PreemptBlock) {
	b := &m.backup
	if b.blocked == block {
		return
	}
	was := b.shown()
	b.blocked = block
	m.showChange(now, was)
	if block == Unanswered {
		m.emit(&Alarm{Kind: IsolatedAlarm, Self: m.cfg.Self, Node: b.holder.node()})
	}
}

// shown returns the verdict for status: that on a silent LAN, or else the one for a blocked
// preemption.
func (b *backupState) shown() Verdict {
	if b.verdict != Unneeded && !b.awaitsAdvert {
		return b.verdict
	}
	return blocks[b.blocked].verdict
}

// waitsForOthers reports whether this node lets other candidates go first, because nobody holds and
// its own LAN does not reply. It does so once per silence, for an Active_Down_Interval.
func (m *Machine) waitsForOthers(now vrrp.Instant) bool {
	b := &m.backup
	justFailedTest := m.lan.failed > b.resumedAt && now.Sub(m.lan.failed) <= 2*m.interval
	weak := b.verdict == Isolated || justFailedTest
	if !weak || m.anyHolderConfirmed(now) {
		return false
	}
	if b.othersUntil != 0 {
		return now < b.othersUntil
	}
	for _, p := range m.members {
		if p.asked != 0 && p.answer.Kind == NotHolding && p.answer.Candidate && now.Sub(p.answeredAt) <= 3*m.interval {
			b.othersUntil = now.Add(m.downInterval())
			return true
		}
	}
	return false
}
