package veto

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// round is one query to all members, with its retries and its probe of the LAN.
type round struct {
	nonce   uint64
	at      vrrp.Instant // when it was first sent; 0: there is no such round
	retryAt vrrp.Instant // when it is resent to the members that have not answered; 0: never
	left    int          // the transmissions that remain
	end     vrrp.Instant // when the verdict is due
	// early is set for a round that LANSilent started long before VRRP's timer expires. It ends
	// without a verdict.
	early bool
	probe probe
}

// repeats is how often a query or a complaint is resent within one interval.
const repeats = 7

// probe accumulates the ProbeResults of one round.
type probe struct {
	at        vrrp.Instant // when it was requested; 0: it was not
	got       bool         // at least one result has arrived
	usable    bool         // the address could be probed
	vip       bool         // the address has replied
	neighbour bool         // a neighbour has replied
	hosts     []netip.Addr // the neighbours that have replied, maxHosts at most
}

// ask starts a round that is decided at end.
func (m *Machine) ask(now, end vrrp.Instant) {
	b := &m.backup
	b.prev = b.round
	b.phase.beginRound()
	b.round = round{nonce: m.nextNonce(), at: now, end: end, left: repeats + 1}
	m.sendAsk(now)
	if m.anyHolderConfirmed(now) {
		m.startProbe(now)
	}
}

// sendAsk sends the round's query to the members that have not answered it.
func (m *Machine) sendAsk(now vrrp.Instant) {
	r := &m.backup.round
	r.retryAt = 0
	r.left--
	if r.left > 0 {
		r.retryAt = now.Add(r.end.Sub(r.at) / (repeats + 1))
	}
	a := &Ask{Nonce: r.nonce, About: m.backup.holder.node()}
	for _, p := range m.members {
		if p.asked < r.at {
			a.To = append(a.To, p.id)
		}
	}
	if len(a.To) > 0 {
		m.emit(a)
	}
}

// startProbe probes the LAN, once per round. It is called only for a confirmed holder, so that an
// ordinary failover sends nothing on the LAN that VRRP would not.
func (m *Machine) startProbe(now vrrp.Instant) {
	b := &m.backup
	if m.cfg.Probe == ProbeOff || b.proxied || b.round.probe.at != 0 || !b.phase.asking() {
		return
	}
	b.round.probe.at = now
	m.emit(&Probe{Round: b.round.nonce, Within: probeTime(b.round.end.Sub(now)), Canary: m.cfg.Probe == ProbeAuto})
}

// probeTime returns how much of the rest of a round its probe may take. It leaves the holder time
// to test its own LAN, so that a takeover is not late. With very short intervals the probe needs
// most of it.
func probeTime(left time.Duration) time.Duration {
	return max(left*3/8, min(left*3/4, 20*time.Millisecond))
}

func (m *Machine) onProbe(now vrrp.Instant, e *ProbeResult) {
	b := &m.backup
	p := &b.round.probe
	if b.round.nonce != e.Round || p.at == 0 {
		return
	}
	if e.Nobody && m.cfg.Probe == ProbeAuto {
		b.proxied = true
	}
	p.got = true
	p.usable = p.usable || e.Usable
	p.vip = p.vip || e.VIP
	p.neighbour = p.neighbour || e.Neighbour
	// Named hosts let the holder find a split LAN. This node's own uplink may be down, so such a
	// takeover is left to VRRP's timer.
	mayBeCutOff := b.round.early && e.WithoutGateway
	if len(e.Hosts) > 0 && !mayBeCutOff {
		p.hosts = e.Hosts[:min(len(e.Hosts), maxHosts)]
	}
	if p.vip && !m.lesserServes() {
		b.vipAt = now
		if !b.notice.yielded {
			// The address does reply, so withdraw the complaint.
			b.notice = unheardNotice{}
		}
	}
	if e.Done && m.isBackup() && b.phase.asking() && m.anyHolderConfirmed(now) {
		detail := b.detail
		complains, weak := m.shouldComplain(m.evaluate(now))
		b.detail = detail // the verdict is published only at the end of the round
		lanMayBeDown := weak && b.round.early && !p.neighbour
		if complains && !lanMayBeDown {
			m.complain(now, weak)
		}
	}
}

// lastProbe returns this round's probe, or the previous round's while this one has no result.
func (m *Machine) lastProbe() *probe {
	if m.backup.round.probe.got {
		return &m.backup.round.probe
	}
	return &m.backup.prev.probe
}

func (m *Machine) onAnswer(now vrrp.Instant, e *Answer) {
	b := &m.backup
	p := m.member(e.From)
	if m.state == vrrp.Active {
		if p != nil && e.Candidate {
			p.fitAt = now
			if m.links.Lost && !m.holder.shut {
				m.testForComplaint(now)
			}
		}
		m.onSendAnswer(now, e)
		return
	}
	r := &b.round
	if e.Nonce != r.nonce {
		r = &b.prev
	}
	if p == nil || !m.isBackup() {
		return
	}
	knownRound := e.Nonce == r.nonce && r.at != 0
	if !knownRound || r.at < p.asked {
		return
	}
	p.asked, p.answer = r.at, *e
	switch {
	case e.Kind != UnknownKind:
		p.source, p.priority = e.Source, e.Priority
	case e.Source.IsValid():
		p.source = e.Source
	}
	p.answeredAt = now
	m.NoteCandidate(now, e)
	p.heardHolderAt = 0
	if e.LANHeard >= 0 {
		p.heardHolderAt = now.Add(-e.LANHeard)
	}
	switch {
	case m.reportsStall(e) && m.sending.tested < b.round.at:
		m.testSending(now)
	case m.statusOf(now, p) == statusHolding:
		m.startProbe(now)
	}
}
