package veto

import (
	"cmp"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Short leases are renewed on the LAN more often than adverts are sent, so a dead port shows long
// before VRRP's timer expires. Both sides then probe the LAN, and the backup complains early.
// Nothing else changes: the timers keep running, and no verdict is made.

const (
	// earlyRound is the duration of a backup's early round, including its probe.
	earlyRound = 400 * time.Millisecond
	// earlyTest is the duration of the holder's test. It outlasts a short stall of its neighbours.
	earlyTest = 250 * time.Millisecond
)

// onLANSilent starts a master's early test, or a backup's early round.
func (m *Machine) onLANSilent(now vrrp.Instant, e *LANSilent) {
	b := &m.backup
	missesHolder := m.isBackup() && b.holder != nil && b.holder.id == e.Of
	switch {
	case !m.hasMembers() || m.cfg.Probe == ProbeOff:
	case m.state == vrrp.Active && !m.holder.shut && e.Of == (NodeID{}):
		m.startTest(now, min(m.interval/2, cmp.Or(e.Within, earlyTest)))
	case missesHolder && b.phase == listening && now.Add(earlyRound) < m.askAt():
		m.ask(now, now.Add(cmp.Or(e.Within*8/3, earlyRound))) // see probeTime
		b.round.early = true
	}
}

// A master may receive nothing on the LAN or on the peer link, while its own datagrams still
// arrive. Complaints cannot reach it, and its adverts would hold back a backup that knows no other
// host on the LAN and so cannot rule out its own fault. Nobody would serve the clients.
//
// Such a master therefore stops advertising on the peer link, and the backup follows VRRP's own
// timer. It keeps the address, since nobody may be left to take it. Both may then be master, but
// only one reaches the LAN. It resumes when any frame arrives on the LAN. A working peer link is
// not enough, because its adverts would take the address from the node that serves.

// unreachedAfter is how many LAN tests in a row must fail. Between two of them, a backup that can
// only send has probed that LAN again.
const unreachedAfter = 2

// onMeshSilent makes a master test its LAN, once per Active_Down_Interval and at most once a second.
func (m *Machine) onMeshSilent(now vrrp.Instant) {
	holds := m.state == vrrp.Active && m.hasMembers() && !m.holder.shut
	canTest := m.cfg.Probe != ProbeOff && !m.lan.running
	due := now.Sub(m.holder.silentTestAt) >= max(m.downInterval(), time.Second)
	if holds && canTest && due {
		m.startTest(now, m.interval/2)
		m.holder.silentTestAt, m.holder.silentTestRound = now, m.lan.round
	}
}

// countFailedTest counts the tests of onMeshSilent that fail.
func (m *Machine) countFailedTest(e *LANTested) {
	if e.Outcome != TestFailed || m.state != vrrp.Active || e.Round != m.holder.silentTestRound {
		return
	}
	m.holder.failedTests++
	if m.holder.failedTests == unreachedAfter {
		m.emit(&Alarm{Kind: UnreachedAlarm, Self: m.cfg.Self})
	}
}

// Unreached reports whether this master receives nothing on any path. It must then not advertise on
// the peer link.
func (m *Machine) Unreached() bool {
	return m.state == vrrp.Active && m.holder.failedTests >= unreachedAfter
}
