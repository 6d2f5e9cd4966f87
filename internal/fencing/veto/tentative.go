package veto

import "github.com/keepmesh/keepmesh/vrrp"

// tentative keeps an instance with nopreempt from preempting by accident.
//
// If its port carries nothing, for example right after boot, the instance takes over without knowing
// of another master. When the port opens, the higher priority wins, which may be its own. So a takeover
// on a LAN where no host was heard is tentative: it uses the lowest priority until the LAN has worked
// for an Active_Down_Interval.
type tentative struct {
	from   vrrp.Instant // only frames from this time on count; 0: the LAN is not being watched
	alive  vrrp.Instant // when the first such frame arrived; 0: none has
	testAt vrrp.Instant // when the LAN is tested next; 0: never
	on     bool         // the instance is master with the lowest priority
}

// watchLAN restarts the watch, so that it begins shortly before the Router's timer would expire.
func (m *Machine) watchLAN(now vrrp.Instant) {
	if m.cfg.NoPreempt && m.state == vrrp.Backup {
		m.tentative.from, m.tentative.alive = now.Add(max(m.downInterval()-2*m.interval, m.interval/4)), 0
		m.tentative.testAt = m.tentative.from
	}
}

// lanHeardSomebody records a frame of another host on the LAN.
func (m *Machine) lanHeardSomebody(now vrrp.Instant) {
	if l := &m.tentative; l.from != 0 && now >= l.from && l.alive == 0 {
		l.alive = now
	}
}

// takesTentatively reports whether a takeover now has to be tentative, and starts that state if so.
func (m *Machine) takesTentatively(now vrrp.Instant) bool {
	l := &m.tentative
	if !m.cfg.NoPreempt || m.backup.resigned || l.alive != 0 && now.Sub(l.alive) >= m.interval {
		return false
	}
	for _, p := range m.members {
		if p.asked != 0 && now.Sub(p.answeredAt) <= 2*m.interval {
			return false // a member has answered, so the holder would be known
		}
	}
	l.on, l.testAt = true, now.Add(m.interval)
	return true
}

// endTentative restores the priority once the LAN has worked for long enough, or the instance is no
// longer master.
func (m *Machine) endTentative(now vrrp.Instant) {
	l := &m.tentative
	if !l.on && m.state != vrrp.Backup {
		*l = tentative{}
	}
	if l.on && (m.state != vrrp.Active || l.alive != 0 && now.Sub(l.alive) >= m.downInterval()) {
		l.on, l.testAt, l.from = false, 0, 0
		m.emit(&Settled{})
	}
}

func (m *Machine) tentativeDeadline() vrrp.Instant {
	l := &m.tentative
	if l.on && l.alive != 0 {
		return l.alive.Add(m.downInterval())
	}
	if l.alive != 0 {
		return 0
	}
	return l.testAt
}

func (m *Machine) serveTentative(now vrrp.Instant) {
	l := &m.tentative
	m.endTentative(now)
	if l.testAt == 0 || l.alive != 0 || now < l.testAt {
		return
	}
	l.testAt = now.Add(m.interval)
	m.startTest(now, m.interval/2)
}
