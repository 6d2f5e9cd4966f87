package veto

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// holderStatus is what a member's recent answers and adverts say about it.
type holderStatus uint8

const (
	statusSilent   holderStatus = iota // nothing recent, or the member is ignored
	statusHolding                      // it is a confirmed holder
	statusStalled                      // it is master, but has not sent an advert for 2A
	statusReleased                     // it is backup
	statusUnfit                        // it is in FAULT, INIT or STOP
	statusUnknown                      // it does not have the instance
)

// meshAdvertLifetime is how long an advert on the peer link confirms its sender: an interval, plus
// a quarter for jitter. When a master dies, its last copy is older than that by the time the timer
// expires.
func (m *Machine) meshAdvertLifetime() time.Duration { return m.interval + m.interval/4 }

// reportsStall reports whether an answer comes from a master that has not sent an advert for 2A.
func (m *Machine) reportsStall(a *Answer) bool {
	return a.Kind == Holding && (a.AdvertAge < 0 || a.AdvertAge > 2*m.interval)
}

// answeredLately reports whether a member's last answer is still valid.
func (m *Machine) answeredLately(now vrrp.Instant, p *member) bool {
	return p.asked != 0 && now.Sub(p.asked) <= m.answerLifetime()
}

// statusOf evaluates the newer of a member's answer and its last advert on the peer link. Only an
// answer that reports a stall outweighs a later advert, because it means that none reach the LAN.
func (m *Machine) statusOf(now vrrp.Instant, p *member) holderStatus {
	answered := m.answeredLately(now, p)
	stalled := answered && m.reportsStall(&p.answer)
	// The copy of the last advert that the LAN carried does not count, only one that the LAN lost.
	lostOnLAN := p.meshAt.Sub(m.backup.lanAt) > m.interval/2 || !m.backup.lanHeard
	advertised := p.meshAt != 0 && now.Sub(p.meshAt) <= m.meshAdvertLifetime() && lostOnLAN
	switch {
	case p.ignored:
		return statusSilent
	case stalled && m.sending.works(now, m.interval):
		return statusStalled
	case stalled:
		return statusHolding // this node may be unable to send too, and would be no better
	case advertised && (!answered || p.meshAt > p.answeredAt):
		return statusHolding
	case !answered:
		return statusSilent
	}
	return [...]holderStatus{
		UnknownKind: statusUnknown, Holding: statusHolding, NotHolding: statusReleased, UnfitKind: statusUnfit,
	}[p.answer.Kind]
}

func (m *Machine) anyHolderConfirmed(now vrrp.Instant) bool {
	return m.find(func(p *member) bool { return m.statusOf(now, p) == statusHolding }) != nil
}

// holders returns the first two confirmed holders. Either may be nil.
func (m *Machine) holders(now vrrp.Instant) (first, second *member) {
	if m.lesserServes() {
		if p := m.betterUnheard(now); p != nil && m.statusOf(now, p) == statusHolding {
			return p, m.backup.lesser.by
		}
		return nil, nil
	}
	for _, p := range m.members {
		switch {
		case m.statusOf(now, p) != statusHolding:
		case first == nil:
			first = p
		case second == nil:
			second = p
		}
	}
	return first, second
}

// evaluate returns the verdict on a silent LAN, from the members' answers and the probe, and
// records its details.
func (m *Machine) evaluate(now vrrp.Instant) Verdict {
	b := &m.backup
	first, second := m.holders(now)
	if first == nil {
		return m.evaluateWithoutHolder(now)
	}
	b.confirmed, b.other = first, second
	b.detail.LANSilent = now.Sub(b.lanAt)
	b.detail.Direction = m.direction(now, first)
	probedAt, evidence := m.evidence(now)
	b.detail.Evidence = evidence
	b.waited = false
	if second != nil || m.lesserServes() {
		return TwoHolders
	}
	b.holder = first
	switch {
	case evidence == NothingAnswers:
		return Isolated
	// A holder that has been silent since the probe began may be a paused VM, not a dead port.
	case evidence == NeighbourAnswers && max(first.meshAt, first.answeredAt) >= probedAt:
		return NotHeard
	}
	return Vetoed
}

// evaluateWithoutHolder is the part of evaluate for when no holder is confirmed.
func (m *Machine) evaluateWithoutHolder(now vrrp.Instant) Verdict {
	b := &m.backup
	if b.holder == nil && b.lanFrom.IsValid() {
		// The sender's address may have become known since, from its answer.
		b.holder = m.bySource(b.lanFrom)
	}
	previous := b.holder
	if previous == nil || m.statusOf(now, previous) == statusSilent {
		previous = nil
		for _, p := range m.members {
			if m.statusOf(now, p) == statusStalled {
				previous = p
			}
		}
	}
	if previous == nil {
		b.unansweredAt = now
		return NoAnswer
	}
	b.confirmed = previous
	v := [...]Verdict{
		statusSilent: NoAnswer, statusHolding: NoAnswer, statusStalled: Stalled,
		statusReleased: Lapsed, statusUnfit: Unfit, statusUnknown: UnknownInstance,
	}[m.statusOf(now, previous)]
	a := &previous.answer
	betterCandidate := a.Candidate && Outranks(a.Priority, a.Source, m.priority, m.source)
	if v == Lapsed && betterCandidate && !b.waited {
		b.waited = true
		return Waiting
	}
	return v
}

// Outranks compares two routers by priority and then by address (RFC 9568 section 6.4.3).
func Outranks(priority uint8, source netip.Addr, other uint8, otherSource netip.Addr) bool {
	if priority != other {
		return priority > other
	}
	return source.Compare(otherSource) > 0
}

// evidence returns when the last probe began and what it found.
func (m *Machine) evidence(now vrrp.Instant) (vrrp.Instant, LANEvidence) {
	b := &m.backup
	if m.links.Lost && !m.holderHasNoLink(now) {
		return now, NothingAnswers
	}
	if m.cfg.Probe == ProbeOff || b.proxied {
		return 0, NoEvidence
	}
	p := m.lastProbe()
	if !p.got || !p.usable || now.Sub(p.at) > 2*m.interval {
		return 0, NoEvidence
	}
	switch {
	case p.vip:
		return p.at, VIPAnswers
	case p.neighbour:
		return p.at, NeighbourAnswers
	case b.frameAt >= p.at:
		// Frames still arrive, so it may be only this node's sending that fails.
		return p.at, NoEvidence
	}
	return p.at, NothingAnswers
}

// direction compares this node's view of the holder on the LAN with that of the other backups.
func (m *Machine) direction(now vrrp.Instant, holder *member) Direction {
	d := OneWay
	for _, p := range m.members {
		if p == holder || !m.answeredLately(now, p) || p.answer.Kind != NotHolding {
			continue
		}
		if p.heardHolderAt != 0 && p.heardHolderAt.Sub(m.backup.lanAt) > m.interval/2 {
			return UnheardHere
		}
		d = UnheardEverywhere
	}
	return d
}

// alarms raises the alarms that a verdict calls for, each once per silence.
func (m *Machine) alarms(now vrrp.Instant, v Verdict) {
	b := &m.backup
	d := &b.detail
	switch v {
	case Vetoed, NotHeard:
		// Give the other backups two intervals to answer, so that the alarm can name the direction.
		if d.Direction != OneWay || len(m.members) < 2 || now.Sub(d.Since) >= 2*m.interval {
			m.alarm(&Alarm{Kind: DirectionAlarm, Node: m.backup.holder.node(), Direction: d.Direction})
		}
	case Isolated:
		m.alarm(&Alarm{Kind: IsolatedAlarm, Node: m.backup.holder.node()})
	case TwoHolders:
		if b.other != nil {
			m.alarm(&Alarm{Kind: TwoHoldersAlarm, Node: b.confirmed.id, Other: b.other.id})
		}
	case Unneeded, Waiting, Stalled, Unfit, Lapsed, UnknownInstance, Yielded, NoReply, NoAnswer, Split:
	}
	p := b.holder
	advertisesOnly := p != nil && !m.answeredLately(now, p) && m.statusOf(now, p) == statusHolding
	if advertisesOnly && v != TwoHolders {
		m.alarm(&Alarm{Kind: HolderUnreachable, Node: p.id})
	}
}

func (m *Machine) alarmIfUnknown(v Verdict) {
	if v == UnknownInstance && m.backup.confirmed != nil {
		m.alarm(&Alarm{Kind: ConfigDiffers, Node: m.backup.confirmed.id})
	}
}

func (m *Machine) alarm(a *Alarm) {
	if m.backup.alarmed[a.Kind] {
		return
	}
	m.backup.alarmed[a.Kind] = true
	a.Self = m.cfg.Self
	m.emit(a)
}
