package veto

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// sending tracks whether the kernel accepts this node's adverts.
//
// A master whose adverts are refused, by an output filter or a full queue, is replaced by a member
// that can send. If there is none, because all hosts have the same firewall, a takeover would only
// create a second master. The master then vouches for its adverts: it keeps sending the copies on the
// peer link. A new master whose very first advert is refused vouches until it knows better.
type sending struct {
	refused   int          // how many adverts in a row the kernel has refused
	refusedAt vrrp.Instant // the last of them
	leftAt    vrrp.Instant // the last one that it accepted; 0: none since this node became master

	// The query whether any member could do better.
	nonce    uint64
	asked    vrrp.Instant // when it was sent; 0: none is open
	answers  int          // how many answers it has
	answerAt vrrp.Instant // the last answer to any such query
	better   bool         // a member could
	vouches  bool         // none could, by the answers to the previous query

	test    uint64       // the round of the pending TestSend; 0: none is pending
	tested  vrrp.Instant // when the last result arrived; 0: never
	outcome TestOutcome
}

// works reports whether a TestSend has passed within the last two intervals.
func (v *sending) works(now vrrp.Instant, a time.Duration) bool {
	return v.outcome == TestPassed && v.tested != 0 && now.Sub(v.tested) <= 2*a
}

// Vouches reports whether an advert that the kernel has refused should still be sent on the peer
// link. That is so for the first advert of a takeover, and later if no member could do better.
func (m *Machine) Vouches() bool { return m.sending.vouches || m.state != vrrp.Active }

// testSending requests a TestSend, unless a recent result exists.
func (m *Machine) testSending(now vrrp.Instant) {
	if v := &m.sending; v.tested == 0 || now.Sub(v.tested) > m.interval/2 {
		v.test = m.nextNonce()
		m.emit(&TestSend{Round: v.test})
	}
}

func (m *Machine) onSendTested(now vrrp.Instant, o TestOutcome) {
	m.sending.test, m.sending.tested, m.sending.outcome = 0, now, o
	m.answerDeferred(now)
	if m.isBackup() && m.backup.phase.asking() && m.anyHolderConfirmed(now) {
		m.startProbe(now)
	}
}

func (m *Machine) onSent(now vrrp.Instant) {
	m.noteSendAttempt(now)
	m.sentAt, m.sending.leftAt = now, now
	m.sending.refused, m.sending.asked = 0, 0
	m.sending.vouches = false
	m.answerDeferred(now)
}

// onRefused counts a refused advert, and asks the members whether one of them could do better.
func (m *Machine) onRefused(now vrrp.Instant) {
	v := &m.sending
	if v.refused > 0 && now.Sub(v.refusedAt) < m.interval/4 {
		return // the same advert to another unicast peer
	}
	m.noteSendAttempt(now)
	v.refused++
	v.refusedAt = now
	if m.state != vrrp.Active || !m.hasMembers() {
		return
	}
	if v.answers > 0 {
		v.vouches = !v.better
	}
	if v.vouches {
		m.sentAt = now
		m.answerDeferred(now)
	}
	v.nonce, v.asked = m.nextNonce(), now
	v.answers, v.better = 0, false
	a := &Ask{Nonce: v.nonce, About: m.cfg.Self}
	for _, p := range m.members {
		a.To = append(a.To, p.id)
	}
	m.emit(a)
}

// onSendAnswer takes an answer to onRefused's query. If the member is master and can send, this
// node releases the address.
func (m *Machine) onSendAnswer(now vrrp.Instant, e *Answer) {
	v := &m.sending
	p := m.member(e.From)
	if v.asked == 0 || e.Nonce != v.nonce || p == nil {
		return
	}
	v.answers++
	v.answerAt = now
	holds := e.Kind == Holding && e.AdvertAge >= 0 && e.AdvertAge <= 2*m.interval
	v.better = v.better || holds || e.Kind == NotHolding && e.Candidate
	if holds && m.cannotSend(now) {
		m.releaseAsStalled(now, p)
	}
}

// cannotSend reports whether the kernel has refused all adverts of this master for two intervals.
func (m *Machine) cannotSend(now vrrp.Instant) bool {
	return m.state == vrrp.Active && !m.holder.shut && m.sending.refused > 1 && now.Sub(max(m.sending.leftAt, m.activeAt)) > 2*m.interval
}
