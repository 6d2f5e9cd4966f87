package veto

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
)

// lanTest is the test of this node's own LAN: whether any host replies there.
type lanTest struct {
	running   bool
	complaint bool // a master runs it because of a complaint, and shuts if it fails
	round     uint64
	end       vrrp.Instant // when its result is due
	passed    vrrp.Instant // when a test last passed or was impossible
	failed    vrrp.Instant // when a test last failed; 0: one has passed since
}

const lanFailed = "other nodes cannot reach this node's address, and its LAN test failed"

// minShutTest is the least duration of each LAN test while the instance is shut.
const minShutTest = 400 * time.Millisecond

// resultTimeout is how late a test's result may be. A loop that has stalled still delivers it.
const resultTimeout = 5 * time.Second

func (m *Machine) startTest(now vrrp.Instant, within time.Duration) {
	if !m.lan.running {
		m.requestTest(now, &TestLAN{Within: within})
	}
}

// requestTest completes and emits a request. No test may be running.
func (m *Machine) requestTest(now vrrp.Instant, a *TestLAN) {
	l := &m.lan
	l.complaint = false
	l.running, l.round, l.end = true, m.nextNonce(), now.Add(a.Within)
	a.Round, a.Hosts = l.round, m.hostsToProbe(l.round)
	m.emit(a)
}

// testForComplaint makes a master test its LAN, and release the address if nothing replies.
func (m *Machine) testForComplaint(now vrrp.Instant) {
	m.startTest(now, m.interval/2)
	m.lan.complaint = true
}

func (m *Machine) onTested(now vrrp.Instant, e *LANTested) {
	switch {
	case m.sending.test != 0 && e.Round == m.sending.test:
		m.onSendTested(now, e.Outcome)
	case m.lan.running && e.Round == m.lan.round:
		m.tested(now, e)
	}
}

func (m *Machine) tested(now vrrp.Instant, e *LANTested) {
	l, o := &m.lan, e.Outcome
	l.running = false
	// A test without probes, as when the budget is used up, does not refute those that found this node isolated.
	staysIsolated := o == TestImpossible && m.backup.verdict == Isolated
	switch {
	case o == TestFailed, staysIsolated:
		l.failed = now
	case o == TestImpossible && m.holder.shut && m.holder.lanDead && now.Sub(l.failed) < m.downInterval()+2*resultTimeout:
		// The neighbours have expired from the kernel's cache, which does not mean that the LAN
		// works.
	default:
		l.passed, l.failed = now, 0
		m.holder.failedTests = 0
	}
	if o == TestPassed {
		m.lanHeardSomebody(now)
	}
	switch {
	case m.holder.shut:
		m.reopen(now)
	case m.state == vrrp.Backup:
		m.preemptTested(now)
	case m.state != vrrp.Active || !l.complaint:
		m.countFailedTest(e)
	case l.failed != 0:
		m.shut(now, m.complainant(), true, lanFailed)
	default:
		m.replyToComplaints(now, e)
	}
}

// complainant returns the member for whose sake a master has tested its LAN, or nil.
func (m *Machine) complainant() *member {
	if p := m.find(func(p *member) bool { return p.complaint.pending }); p != nil {
		return p
	}
	if !m.links.Lost {
		return m.find((*member).isApart)
	}
	return m.find(func(p *member) bool { return p.fitAt >= m.holder.fitAskedAt })
}

func (m *Machine) shut(now vrrp.Instant, by *member, dead bool, reason string) {
	m.releaseAndFault(now, dead, reason)
	m.emit(&Alarm{Kind: ShutAlarm, Self: m.cfg.Self, Node: by.node()})
}

// releaseAndFault shuts the instance and tells the members that have complained. If the LAN is
// dead, it is tested continuously from now on. Otherwise the instance is a backup again after an
// Active_Down_Interval, and a longer hold-off keeps a fault that no test finds from making the
// address flap.
func (m *Machine) releaseAndFault(now vrrp.Instant, dead bool, reason string) {
	h := &m.holder
	h.shut, h.lanDead = true, dead
	h.linkLost = dead && m.links.Lost
	h.testAt, h.shutAt = now, now
	if !dead {
		base := m.cfg.HoldOff
		if base <= 0 {
			base = 3 * m.downInterval()
		}
		if h.openAt != 0 && now.Sub(h.openAt) < 8*h.lastHoldOff {
			base = backoff.Double(h.lastHoldOff, 32*base)
		}
		h.lastHoldOff, h.holdOffUntil = base, now.Add(base)
		h.testAt = now.Add(m.downInterval())
	}
	m.lan.running = false
	m.emit(&Shut{Reason: reason})
	for _, p := range m.members {
		if k := &p.complaint; k.at != 0 && now.Sub(k.at) <= 3*m.interval {
			m.emit(&SendYield{To: p.id, Nonce: k.nonce})
		}
		p.complaint = complaint{}
	}
}

func (m *Machine) reopen(now vrrp.Instant) {
	h := &m.holder
	if m.lan.failed != 0 && !m.isLastResort(now) {
		h.testAt = max(now, m.lan.end)
		return
	}
	h.shut, h.returns = false, h.lanDead
	if !h.lanDead {
		h.openAt = now
	}
	m.emit(&Reopen{})
}

// returnAt returns when a node whose LAN works again takes its address back, or 0 to leave that to
// the Router. With plain VRRP it would have stayed master. So it returns at once or, if nobody
// holds, an Active_Down_Interval after the last advert.
func (m *Machine) returnAt(now vrrp.Instant) vrrp.Instant {
	b := &m.backup
	hasHolder := false
	for _, p := range m.members {
		if at := max(p.meshAt, p.lanAt); at == 0 || now.Sub(at) > m.meshAdvertLifetime() {
			continue
		}
		hasHolder = true
		if m.cfg.NoPreempt || m.cfg.SlowPreempt || Outranks(p.priority, p.source, m.priority, m.source) {
			return 0
		}
	}
	switch {
	case b.resigned:
		return now.Add(m.skew)
	case hasHolder && now.Sub(m.holder.shutAt) < m.downInterval():
		return 0 // a flapping port should move the address only once
	case hasHolder:
		return now
	case b.lanHeard && now.Sub(b.lanAt) <= m.meshAdvertLifetime():
		return 0 // the master is no member, so VRRP's own timer decides
	}
	return max(now, b.anyAt.Add(m.downInterval()))
}

func (m *Machine) holderDeadline() vrrp.Instant {
	h := &m.holder
	d := vrrp.Earliest(h.answerBy, h.returnAt)
	switch {
	case m.lan.running:
		return vrrp.Earliest(d, m.lan.end.Add(resultTimeout))
	case h.shut:
		return vrrp.Earliest(d, h.testAt)
	}
	return d
}

func (m *Machine) serveHolder(now vrrp.Instant) {
	h := &m.holder
	if h.answerBy != 0 && now >= h.answerBy {
		m.answerDeferred(now)
	}
	if !h.shut || m.lan.running || now < h.testAt {
		return
	}
	if m.linkIsBack() {
		m.lan.failed = 0
		m.reopen(now)
		return
	}
	m.startTest(now, max(m.interval/2, minShutTest))
}
