package veto

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// backupState is what a backup knows about the holder and about a silence on the LAN.
type backupState struct {
	// lanAt is when the LAN last carried an advert, or when this node became backup. lanHeard is set
	// in the first case, and lanFrom is then the sender.
	lanAt    vrrp.Instant
	lanHeard bool
	lanFrom  netip.Addr
	// resumedAt is when a holder's advert last ended a silence on the LAN. An earlier LAN test has
	// failed because of that outage.
	resumedAt vrrp.Instant
	// anyAt is like lanAt, but for both wires. It is never before lanAt.
	anyAt vrrp.Instant
	// anyInterval is the interval in the last advert. The Router adopts it only as a backup.
	anyInterval time.Duration
	// wokeAt is when this node last resumed after a stall in which a query was due; 0: never.
	wokeAt vrrp.Instant
	// frameAt is when the LAN last carried any frame of another host.
	frameAt vrrp.Instant
	// vipAt is when the address last replied during the current silence; 0: it has not.
	vipAt vrrp.Instant
	// resigned is set if the last advert had priority 0.
	resigned bool
	// lanResignedAt is when the LAN last carried such an advert.
	lanResignedAt vrrp.Instant
	// foreign is the last source that was reported as no member's.
	foreign netip.Addr

	// holder is the member that advertised or was confirmed last. confirmed is the member on which the
	// last verdict rests, and other the second holder of TwoHolders. Each may be nil.
	holder, confirmed, other *member

	// resignTestAt is when to test the own LAN, because a resignation came by the peer link only; 0:
	// no test is planned.
	resignTestAt vrrp.Instant
	// newHolderQueryAt is when to start a round, because a new holder is heard on the peer link only;
	// 0: no round is planned.
	newHolderQueryAt vrrp.Instant

	// timerStart is when the Router's timer last restarted.
	timerStart vrrp.Instant
	// lower is set if the last advert had a lower priority than this node, so the timer keeps running.
	lower bool
	// preemptTestedAt is when the LAN was last tested ahead of a preemption.
	preemptTestedAt vrrp.Instant
	// preemptPending is set while a preemption waits for the result of such a test.
	preemptPending bool
	blocked        PreemptBlock
	// othersUntil is until when other backups go first, because this node's LAN does not reply. It is
	// set once per silence; 0: not yet.
	othersUntil vrrp.Instant
	// tieUntil is until when backups with the same priority go first; 0: not yet. An advert resets it.
	tieUntil vrrp.Instant

	// The current silence. endSilence resets these.
	phase    phase
	round    round
	prev     round // the round before, whose late answers still count
	deferred bool  // the first decision was put off once, to let the Router preempt
	waited   bool  // a better candidate has had its interval
	notice   unheardNotice
	verdict  Verdict
	detail   Detail
	alarmed  [StalledAlarm + 1]bool // by AlarmKind: the alarm was raised

	// unansweredAt is when the current silence was last evaluated without an answer from any holder; 0: never.
	unansweredAt vrrp.Instant
	// awaitsAdvert is set while the verdict is not reported, because the holder has only just become
	// reachable, and its next advert is not due yet.
	awaitsAdvert bool

	// proxied is set once the network has replied for an address that nobody has. Probes prove nothing
	// then, until the next Reconfigure.
	proxied bool
	lesser  lesserHolder
}

// trackAdvert updates a backup's view after an advert. p is nil if the sender is no known member.
// newcomer is set if it had not advertised on the peer link lately.
func (m *Machine) trackAdvert(now vrrp.Instant, p *member, e *Advert, newcomer bool) {
	if e.Priority == 0 {
		m.trackResignation(now, p, e)
	} else {
		m.trackHolder(now, p, e, newcomer)
	}
	if e.Wire != vrrp.LAN {
		return
	}
	b := &m.backup
	m.lanHeardSomebody(now)
	b.frameAt = now
	b.newHolderQueryAt, b.resignTestAt = 0, 0
	if m.wouldPreempt(p, e) && (m.awaitsHolder() || m.betterUnheard(now) != nil) {
		b.lesser = lesserHolder{by: p, source: e.Source, at: now}
		return
	}
	m.lanResumed(now, e.Source)
}

func (m *Machine) trackResignation(now vrrp.Instant, p *member, e *Advert) {
	b := &m.backup
	b.resigned = true
	if p != nil {
		p.released()
		p.ignored = false
	}
	if e.Wire == vrrp.LAN {
		b.lanResignedAt = now
	} else if now.Sub(b.lanResignedAt) > m.interval/2 {
		b.resignTestAt = now.Add(min(m.interval/16, m.skew/8))
	}
}

func (m *Machine) trackHolder(now vrrp.Instant, p *member, e *Advert, newcomer bool) {
	b := &m.backup
	b.resigned = false
	b.anyAt, b.anyInterval = now, e.Interval
	b.resignTestAt = 0
	m.endTentative(now) // the advert cancels a takeover that was permitted
	m.watchLAN(now)
	b.lower = e.Priority < m.priority
	if !b.lower {
		b.timerStart = now
		b.preemptPending = false
		m.blockPreemption(now, NotBlocked)
	}
	justHeardOnLAN := b.lanFrom == e.Source && now.Sub(b.lanAt) <= m.interval/2
	if newcomer && !justHeardOnLAN {
		b.newHolderQueryAt = now.Add(m.interval / 8)
	}
	// An isolated node must not replace a new holder on the strength of its complaint about the previous one.
	staysIsolated := b.verdict == Isolated && e.Wire == vrrp.Mesh
	isLesserHolder := m.wouldPreempt(p, e) && !staysIsolated && (m.awaitsHolder() || m.lesserServes())
	if p != b.holder && p != b.notice.to && !isLesserHolder {
		b.notice = unheardNotice{}
		b.waited = false
	}
	if newcomer {
		// It has taken over by VRRP's rules. If another member still holds, it will confirm that anew.
		for _, other := range m.members {
			if other != p {
				other.meshAt, other.asked = 0, 0
			}
		}
	}
	b.holder = p
}

// lanResumed records an advert that ends the silence on the LAN.
func (m *Machine) lanResumed(at vrrp.Instant, source netip.Addr) {
	b := &m.backup
	b.lanAt, b.lanHeard, b.lanFrom = at, true, source
	b.lesser = lesserHolder{}
	if b.phase.decided() && !b.resigned {
		b.resumedAt = at
	}
	m.endSilence(at)
}

// endSilence forgets the current silence, because adverts are back or the state has changed.
func (m *Machine) endSilence(now vrrp.Instant) {
	b := &m.backup
	b.tieUntil = 0
	if b.phase == listening && b.notice.to == nil {
		return
	}
	b.phase = listening
	b.waited, b.deferred = false, false
	b.round, b.prev = round{}, round{}
	b.notice = unheardNotice{}
	b.othersUntil, b.vipAt = 0, 0
	b.unansweredAt = 0
	m.setVerdict(now, Unneeded)
	b.detail = Detail{Since: now, Last: b.detail.Last, LastAt: b.detail.LastAt}
	b.alarmed = [StalledAlarm + 1]bool{}
}

func (m *Machine) onFrame(now vrrp.Instant) {
	b := &m.backup
	b.frameAt = now
	m.holder.failedTests = 0
	m.lanHeardSomebody(now)
	if b.verdict != Isolated || !m.isBackup() {
		return
	}
	// This node is no longer isolated. The holder is still confirmed, and a new probe decides the
	// rest.
	b.detail.Evidence = NoEvidence
	m.setVerdict(now, Vetoed)
	m.ask(now, now.Add(m.interval))
}

func (m *Machine) backupDeadline() vrrp.Instant {
	b := &m.backup
	d := vrrp.Earliest(b.resignTestAt, b.newHolderQueryAt, m.preemptTestAt(), m.askAt())
	if b.phase.asking() {
		d = vrrp.Earliest(b.round.end, b.round.retryAt)
	}
	return vrrp.Earliest(d, b.notice.until, b.notice.retryAt)
}

// askAt returns when the next round is due, or 0 while one is running.
func (m *Machine) askAt() vrrp.Instant {
	b := &m.backup
	switch {
	case b.phase.asking():
		return 0
	case b.phase == suspended:
		return b.round.end // the Router did not become Active
	}
	return b.lanAt.Add(m.downInterval() - m.queryLead())
}

func (m *Machine) serveBackup(now vrrp.Instant) {
	b := &m.backup
	m.noteStall(now)
	m.endLesser(now)
	if u := &b.notice; m.awaitsHolder() && now >= u.until {
		if !m.waitsForOthers(now) {
			m.takeover(now, m.endNotice(now))
			return
		}
		*u = unheardNotice{}
	}
	if b.phase.asking() && b.round.early && now >= b.round.end {
		b.phase.dropRound()
	}
	if b.phase.asking() && now >= b.round.end {
		if now.Sub(b.round.end) > m.queryLead() {
			// This node has stalled, so its evidence is stale.
			m.ask(now, now.Add(m.queryLead()))
			return
		}
		if m.decide(now) {
			return
		}
	}
	if at := m.askAt(); at != 0 && now >= at {
		end := at.Add(m.queryLead())
		if end <= now {
			end = now.Add(m.queryLead())
		}
		m.ask(now, end)
	}
	if b.phase.asking() && b.round.retryAt != 0 && now >= b.round.retryAt {
		m.sendAsk(now)
	}
	if u := &b.notice; u.to != nil && u.retryAt != 0 && now >= u.retryAt {
		m.sendUnheard(now)
	}
}

// startEarlyChecks starts the tests and rounds whose results will be needed when a timer expires.
func (m *Machine) startEarlyChecks(now vrrp.Instant) {
	b := &m.backup
	if at := m.preemptTestAt(); at != 0 && now >= at {
		b.preemptTestedAt = now
		m.testSending(now)
		m.startTest(now, m.interval/2)
	}
	if b.resignTestAt != 0 && now >= b.resignTestAt {
		b.resignTestAt = 0
		m.startTest(now, min(m.interval, m.skew)/2)
		m.ask(now, now.Add(m.queryLead()))
	}
	if b.newHolderQueryAt != 0 && now >= b.newHolderQueryAt {
		b.newHolderQueryAt = 0
		if b.phase == listening {
			m.ask(now, now.Add(m.queryLead()))
		}
	}
}

// onWantHold answers the Router, whose own timer has expired.
func (m *Machine) onWantHold(now vrrp.Instant, want *WantHold) {
	b := &m.backup
	switch {
	case !m.isBackup():
		m.emit(&Permit{Reason: "no members", Tentative: m.state == vrrp.Backup && m.takesTentatively(now)})
		return
	case m.priority == vrrp.Owner:
		m.emit(&Permit{Reason: "address owner"})
		return
	case m.waitsForOthers(now):
		m.emit(&Refuse{Verdict: Isolated, Retry: b.othersUntil.Sub(now)})
		return
	case b.resigned && m.tieWait(now) > 0:
		m.emit(&Refuse{Verdict: Waiting, Retry: m.tieWait(now)})
		return
	case b.resigned:
		m.emit(&Permit{Reason: "the holder resigned"})
		return
	case want.Preempt && b.lower && !b.notice.split:
		m.onPreempt(now)
		return
	case b.lanHeard && now < b.lanAt.Add(m.downInterval()-m.interval/1000): // Router and machine round differently
		m.emit(&Permit{Reason: "adverts are heard on the LAN"})
		return
	}
	if u := &b.notice; u.to != nil && u.until != 0 {
		if u.yielded && now < u.until {
			m.refuse(now, NotHeard, u.until.Sub(now))
			return
		}
		if now >= u.until {
			m.permit(now, m.endNotice(now))
			return
		}
	}
	stalled := m.noteStall(now)
	if wait := m.waitAfterStall(now); wait > 0 {
		m.emit(&Refuse{Verdict: Waiting, Retry: wait})
		if stalled {
			m.ask(now, now.Add(m.queryLead()))
		}
		return
	}
	v := m.evaluate(now)
	if v.TakesOver() && m.tieWait(now) > 0 {
		m.emit(&Refuse{Verdict: Waiting, Retry: m.tieWait(now)})
		return
	}
	if v.TakesOver() {
		m.permit(now, v)
		return
	}
	retry := m.interval
	if u := &b.notice; v == NotHeard && u.to != nil && u.until != 0 {
		retry = u.until.Sub(now)
	}
	m.refuse(now, v, retry)
}

// noteStall records a stall that has kept this node from querying the holder on time, and reports
// whether there was one. Only the first since the last advert counts, so that a slow node still takes over.
func (m *Machine) noteStall(now vrrp.Instant) bool {
	b := &m.backup
	due := cmp.Or(m.askAt(), b.round.end)
	stalled := b.holder != nil && b.wokeAt <= b.anyAt && now.Sub(due) > m.queryLead()/2
	if stalled {
		b.wokeAt = now
	}
	return stalled
}

// waitAfterStall returns how much longer the silence means nothing, because a paused machine loses
// frames. The holder gets time to answer and, if it does, to send its next advert.
func (m *Machine) waitAfterStall(now vrrp.Instant) time.Duration {
	b := &m.backup
	switch {
	case b.wokeAt <= b.anyAt:
		return 0
	case m.anyHolderConfirmed(now):
		return b.wokeAt.Add(m.queryLead()).Sub(now)
	}
	return b.wokeAt.Add(m.queryLead() / 3).Sub(now)
}

func (m *Machine) permit(now vrrp.Instant, v Verdict) {
	m.backup.detail.Last, m.backup.detail.LastAt = v, now
	m.emit(&Permit{Reason: verdicts[v].reason, Tentative: v == NoAnswer && m.takesTentatively(now)})
	m.alarmIfUnknown(v)
}

func (m *Machine) refuse(now vrrp.Instant, v Verdict, retry time.Duration) {
	m.emit(&Refuse{Verdict: v, Retry: retry})
	m.remainBackup(now, v)
	if !m.backup.phase.asking() || now >= m.backup.round.end {
		m.ask(now, now.Add(m.interval))
	}
}

// decide ends a round on the machine's own timer. It returns true if the next round must wait for
// another Tick, because the Router may be Active by then.
func (m *Machine) decide(now vrrp.Instant) bool {
	b := &m.backup
	first := !b.phase.decided()
	v := m.evaluate(now)
	switch {
	case !v.TakesOver():
		if first && !b.deferred && b.confirmed.priority < m.priority {
			// The Router may be about to preempt the holder. Let it go first.
			b.deferred = true
			return true
		}
		m.remainBackup(now, v)
	case first && now < b.lanAt.Add(m.downInterval()):
		// This round was started for a new holder, which has disappeared again.
		b.phase.dropRound()
		return false
	case m.waitsForOthers(now):
	case b.resigned, b.anyAt == b.lanAt:
		// The Router's own timer expires now or after the skew. It will ask, and be permitted.
		m.suspend(now)
		return true
	case v == NoAnswer && (!first || m.lesserServes()):
		// The holder was heard on the peer link after the LAN fell silent, so the Router's timer is
		// still running.
	case m.tieWait(now) > 0:
		b.round.end = b.tieUntil
		return false
	default:
		m.takeover(now, v)
		return true
	}
	b.phase.decide()
	m.ask(now, now.Add(m.interval))
	return false
}

// suspend puts off the next round until the next Tick, which is due at once. The round is dropped
// if the Router has become Active by then.
func (m *Machine) suspend(now vrrp.Instant) {
	m.backup.phase = suspended
	m.backup.round.end = now
}

func (m *Machine) takeover(now vrrp.Instant, v Verdict) {
	if m.lesserServes() {
		m.replaceLesser(now)
		return
	}
	m.suspend(now)
	m.backup.detail.Last, m.backup.detail.LastAt = v, now
	m.emit(&Takeover{Reason: verdicts[v].reason, Code: verdicts[v].code})
	m.alarmIfUnknown(v)
}

// remainBackup publishes a verdict against a takeover, and complains to the holder if that is
// called for.
func (m *Machine) remainBackup(now vrrp.Instant, v Verdict) {
	b := &m.backup
	b.phase.decide()
	complains, weak := m.shouldComplain(v)
	if !complains && b.notice.to != nil {
		b.notice = unheardNotice{}
	}
	m.setVerdict(now, v)
	if !b.awaitsAdvert {
		m.alarms(now, v)
	}
	if complains {
		m.complain(now, weak)
	}
}

func (m *Machine) setVerdict(now vrrp.Instant, v Verdict) {
	b := &m.backup
	was := b.shown()
	b.verdict = v
	hasJustAnswered := b.unansweredAt != 0 && now.Sub(b.unansweredAt) < 2*m.interval
	b.awaitsAdvert = hasJustAnswered && was == Unneeded && (v == Vetoed || v == NotHeard)
	m.showChange(now, was)
}

func (m *Machine) showChange(now vrrp.Instant, was Verdict) {
	if v := m.backup.shown(); v != was {
		m.emit(&VerdictChanged{From: was, To: v})
		m.backup.detail.Since = now
	}
}
