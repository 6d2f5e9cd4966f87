package veto

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// holderState is the state of a master, and of an instance that has shut.
type holderState struct {
	// shut is set between Shut and Reopen. lanDead is set if the cause was a failed LAN test.
	shut    bool
	lanDead bool
	shutAt  vrrp.Instant
	// linkLost is set if Links.Lost was the cause of that failure.
	linkLost bool
	// testAt is when the LAN is tested next while shut.
	testAt vrrp.Instant

	// returns is set from the Reopen after a dead LAN until the instance is backup again. returnAt is
	// when it then takes its address back; 0: it does not.
	returns  bool
	returnAt vrrp.Instant

	// The hold-off after a Shut although the LAN test passed.
	lastHoldOff  time.Duration // its length
	holdOffUntil vrrp.Instant  // its end; no preemption happens before
	openAt       vrrp.Instant  // the Reopen that followed

	// answerBy is when deferred queries are answered at the latest; 0: none wait for an advert.
	answerBy vrrp.Instant
	// rivalAt is when a second master last advertised. rivalReported is set once the alarm was raised.
	rivalAt       vrrp.Instant
	rivalReported bool
	// resumedAt is when this master first tried to send after a stall; 0: it has not stalled.
	resumedAt vrrp.Instant
	// fitAskedAt is when queryCandidates last sent a query.
	fitAskedAt vrrp.Instant

	// The LAN tests that MeshSilent causes; see silence.go.
	silentTestAt    vrrp.Instant // when the last one began
	silentTestRound uint64
	failedTests     int // how many in a row have failed, without any frame in between
}

// complaint is a holder's record of one member's Unheard messages.
type complaint struct {
	at      vrrp.Instant // when the last one arrived; 0: none has
	nonce   uint64       // its nonce
	pending bool         // it has not been answered yet

	declined      vrrp.Instant // when this node last declined
	declinedNonce uint64
	sameLAN       bool // that complaint named hosts, and the test found no split LAN
	// repeated is when the member last complained with a new nonce, and so after a new probe, shortly
	// after this node had declined. Only such complaints count towards a majority. What members saw
	// while this node was paused does not.
	repeated vrrp.Instant

	hosts      []netip.Addr // the hosts that the member reaches
	hostsNonce uint64       // the nonce of the complaint that named them
	testRound  uint64       // the LAN test that probes them; 0: none does yet
	apartNonce uint64       // the nonce that this node answered with SendApart
	retestAt   vrrp.Instant // when a LAN test must confirm that answer; 0: none has to
}

// reset is called when the VRRP state changes. Being shut and the hold-off outlive that.
func (h *holderState) reset() {
	h.rivalAt, h.resumedAt, h.returnAt = 0, 0, 0
	h.silentTestAt, h.failedTests = 0, 0
}

// onQuery answers a member, usually at once. A master whose advert is overdue sends that first, so
// that a hiccup shorter than M is not reported as a stall. A backup that is asked whether it could
// replace a master that cannot send tests its own sending first.
func (m *Machine) onQuery(now vrrp.Instant, e *Query) {
	p := m.member(e.From)
	if p == nil {
		return
	}
	if m.state == vrrp.Active && m.links.Lost {
		m.queryCandidates(now) // a backup that does not probe sends no complaint; see onAnswer
	}
	if m.state == vrrp.Active && m.hasMembers() && now.Sub(m.sentAt) > m.interval+m.interval/4 {
		p.query, p.queried = *e, true
		if m.holder.answerBy == 0 {
			m.holder.answerBy = now.Add(m.interval / 8)
		}
		return
	}
	if e.About == e.From && m.state == vrrp.Backup {
		p.query, p.queried = *e, true
		m.testSending(now)
		if m.sending.test == 0 {
			m.answerDeferred(now)
		}
		return
	}
	m.answer(now, e)
}

func (m *Machine) answerDeferred(now vrrp.Instant) {
	m.holder.answerBy = 0
	for _, p := range m.members {
		if p.queried {
			p.queried = false
			m.answer(now, &p.query)
		}
	}
}

func (m *Machine) answer(now vrrp.Instant, e *Query) {
	a := &SendAnswer{e.From, Answer{Nonce: e.Nonce, Priority: m.priority, Source: m.source, AdvertAge: Never, LANHeard: Never}}
	switch m.state {
	case vrrp.Active:
		a.Kind, a.LinkLost = Holding, m.links.Lost
	case vrrp.Backup:
		a.Kind = NotHolding
		reachesLAN := m.backup.verdict != Isolated && !m.holder.shut && !m.links.Lost
		a.Candidate = reachesLAN && (e.About != e.From || m.sending.works(now, m.interval))
	case vrrp.Initialize, vrrp.Fault, vrrp.Stopped:
		a.Kind = UnfitKind
	}
	// A holder that asks about itself needs the real time, not that of an advert which was only
	// vouched for.
	sent := m.sentAt
	if e.About == e.From {
		sent = m.sending.leftAt
	}
	if sent != 0 {
		a.AdvertAge = age(now, sent)
	}
	if p := m.member(e.About); p != nil {
		if p.lanAt != 0 {
			a.LANHeard = age(now, p.lanAt)
		}
	} else if m.backup.lanHeard {
		a.LANHeard = age(now, m.backup.lanAt)
	}
	m.emit(a)
}

// age returns the time since at. It is never negative, which would mean Never, although now may be
// slightly earlier if the caller uses per-packet timestamps.
func age(now, at vrrp.Instant) time.Duration { return max(now.Sub(at), 0) }

// detectRival notices a second master: a member of lower rank that keeps advertising. One of higher
// rank is preempting, and this very advert ends the conflict.
func (m *Machine) detectRival(now vrrp.Instant, p *member, e *Advert) {
	h := &m.holder
	if m.state != vrrp.Active || p == nil || e.Priority == 0 || now.Sub(m.activeAt) <= 2*m.interval {
		return
	}
	if acrossSplit := e.Wire == vrrp.Mesh && p.isApart(); acrossSplit {
		m.confirmSplit(now, p)
		return
	}
	if Outranks(e.Priority, e.Source, m.priority, m.source) {
		return
	}
	persists := h.rivalAt != 0 && now.Sub(h.rivalAt) <= 4*m.interval
	if !persists {
		h.rivalReported = false
	}
	if !h.rivalReported && !m.justStalled(now) {
		h.rivalReported = true
		m.emit(&Alarm{Kind: TwoHoldersAlarm, Self: m.cfg.Self, Node: m.cfg.Self, Other: p.id})
	}
	// A rival that persists although it hears this node on the peer link may have found the address
	// silent.
	if e.Wire == vrrp.Mesh && persists && now.Sub(p.lanAt) > 2*m.interval {
		m.testForComplaint(now)
	}
	h.rivalAt = now
	// Yield only to an authenticated advert, and only if the kernel has refused this node's own,
	// which it has not after a mere pause. If members answer its queries, onSendAnswer decides
	// instead, because it learns whether the rival can send.
	getsAnswers := m.sending.answerAt != 0 && now.Sub(m.sending.answerAt) <= 2*m.interval
	if e.From != (NodeID{}) && m.cannotSend(now) && !getsAnswers {
		m.releaseAsStalled(now, p)
	}
}

// justStalled reports whether this master stalled until a moment ago. Another node was then right
// to take over, and is a second master only if it keeps advertising.
func (m *Machine) justStalled(now vrrp.Instant) bool {
	return m.overdue(now) || m.holder.resumedAt != 0 && now.Sub(m.holder.resumedAt) <= 2*m.interval
}

// overdue reports whether this node has not tried to send an advert for so long that others may
// take over.
func (m *Machine) overdue(now vrrp.Instant) bool {
	return now.Sub(max(m.sentAt, m.sending.refusedAt)) > min(2*m.interval, m.downInterval())
}

// noteSendAttempt records the end of a stall.
func (m *Machine) noteSendAttempt(now vrrp.Instant) {
	if m.state == vrrp.Active && m.overdue(now) {
		m.holder.resumedAt = now
	}
}

// releaseAsStalled shuts a master whose kernel refuses its adverts, once another member holds. VRRP
// alone would leave the higher priority master for ever.
func (m *Machine) releaseAsStalled(now vrrp.Instant, successor *member) {
	m.releaseAndFault(now, false, "its adverts cannot leave this host, and another node is MASTER")
	m.holder.holdOffUntil = 0 // it may preempt as soon as it can send again
	m.emit(&Alarm{Kind: StalledAlarm, Self: m.cfg.Self, Node: successor.id})
}

// onUnheard handles a member's complaint that this node's address is silent on the LAN.
func (m *Machine) onUnheard(now vrrp.Instant, e *Unheard) {
	p := m.member(e.From)
	if p == nil || !m.hasMembers() {
		return
	}
	if m.state != vrrp.Active || m.holder.shut {
		m.emit(&SendYield{To: e.From, Nonce: e.Nonce})
		return
	}
	if m.cfg.Probe == ProbeOff {
		// With lan_probe off, silence means nothing on this LAN, although the member may not know
		// that.
		m.emit(&SendDecline{To: e.From, Nonce: e.Nonce})
		return
	}
	k := &p.complaint
	// A member that names hosts may be on another part of the LAN, until these have been probed.
	maySplit := k.hostsNonce == e.Nonce && len(k.hosts) > 0 && !k.sameLAN
	justDeclined := k.declined != 0 && now.Sub(k.declined) <= 3*m.interval
	if justDeclined && e.Nonce != k.declinedNonce && !maySplit {
		k.repeated = now
	}
	if k.apartNonce == e.Nonce && p.ignored {
		m.emit(&SendApart{To: e.From, Nonce: e.Nonce, Host: k.hosts[0]})
		return
	}
	k.at, k.nonce, k.pending = now, e.Nonce, true
	if m.shutIfOutvoted(now) {
		return
	}
	switch l := &m.lan; {
	case l.passed != 0 && l.failed == 0 && now.Sub(l.passed) < m.interval/2:
		m.replyToComplaints(now, &LANTested{Outcome: TestPassed})
	case l.failed > m.activeAt && now.Sub(l.failed) < m.interval/2:
		m.shut(now, p, true, lanFailed)
	default:
		m.testForComplaint(now)
	}
	m.queryCandidates(now)
}

// queryCandidates finds the fit members, whose lack of complaints means that the address works.
// Members that are dead, isolated, in FAULT or without the instance cannot tell.
func (m *Machine) queryCandidates(now vrrp.Instant) {
	if m.holder.shut || m.holder.fitAskedAt != 0 && now.Sub(m.holder.fitAskedAt) < m.interval/4 {
		return
	}
	m.holder.fitAskedAt = now
	a := &Ask{Nonce: m.nextNonce()}
	for _, p := range m.members {
		a.To = append(a.To, p.id)
	}
	m.emit(a)
}

// shutIfOutvoted shuts, and returns true, if a majority of the fit members has repeated its
// complaint after this node's LAN test. This node counts as a fit member without a complaint, so
// with two nodes only the LAN test decides.
func (m *Machine) shutIfOutvoted(now vrrp.Instant) bool {
	if m.state != vrrp.Active || m.holder.shut {
		return false
	}
	fit, complaining := 1, 0
	var by *member
	for _, p := range m.members {
		lately := func(at vrrp.Instant) bool { return at != 0 && now.Sub(at) <= 3*m.interval }
		if lately(p.complaint.repeated) {
			complaining++
			by = p
		} else if !lately(p.fitAt) {
			continue
		}
		fit++
	}
	if complaining*2 <= fit {
		return false
	}
	m.shut(now, by, false, "a majority of the healthy nodes cannot reach this node's address")
	return true
}
