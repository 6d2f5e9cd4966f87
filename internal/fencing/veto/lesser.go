package veto

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/vrrp"
)

// lesserHolder is a master of lower priority that is heard on the LAN while a better one is heard
// on the peer link only.
//
// It arises when a lower backup replaces an unheard holder before this node does, because this node
// had stalled, had just started, or was isolated. This node's Router then keeps following the
// unheard holder on the peer link, and would never preempt the lesser one.
//
// So the lesser holder's adverts do not end the silence, and the better holder is queried and gets
// complaints as usual. If it releases the address, does not reply, or is across a split, it no
// longer counts and this node preempts the lesser one. If its LAN works, both are left alone, since
// this node could only replace one of the two.
type lesserHolder struct {
	by     *member // nil if it is no known member
	source netip.Addr
	at     vrrp.Instant // its last advert on the LAN; 0: there is no lesser holder
}

// wouldPreempt reports whether this node would preempt the sender of an advert. A sender that is no
// member counts only while a complaint awaits its reply.
func (m *Machine) wouldPreempt(p *member, e *Advert) bool {
	return (p != nil || m.awaitsHolder()) && e.Priority != 0 && e.Priority < m.priority && !m.cfg.NoPreempt
}

// betterUnheard returns a member that the Router follows although it is heard on the peer link
// only, or nil.
func (m *Machine) betterUnheard(now vrrp.Instant) *member {
	return m.find(func(p *member) bool {
		followed := !p.ignored && p.priority >= m.priority && m.advertisesOnMesh(now, p)
		return followed && (p.lanAt == 0 || now.Sub(p.lanAt) > 2*m.interval)
	})
}

// advertisesOnMesh reports whether a member has advertised on the peer link within two intervals.
func (m *Machine) advertisesOnMesh(now vrrp.Instant, p *member) bool {
	return p.lastMeshAdvert != 0 && now.Sub(p.lastMeshAdvert) <= 2*m.interval
}

func (m *Machine) lesserServes() bool { return m.backup.lesser.at != 0 }

// endLesser forgets the lesser holder if it is gone, and lets its adverts end the silence if no
// better holder is left.
func (m *Machine) endLesser(now vrrp.Instant) {
	switch l := m.backup.lesser; {
	case l.at == 0 || m.awaitsHolder():
	case now.Sub(l.at) > 2*m.interval:
		m.backup.lesser = lesserHolder{}
	case m.betterUnheard(now) == nil:
		m.lanResumed(l.at, l.source)
	}
}

// replaceLesser starts to preempt the lesser holder, now that the better one no longer counts.
func (m *Machine) replaceLesser(now vrrp.Instant) {
	l := m.backup.lesser
	m.lanResumed(l.at, l.source)
	if !m.cfg.SlowPreempt && now >= m.holder.holdOffUntil {
		m.backup.preemptPending = true
		m.testSending(now)
		m.startTest(now, m.interval/2)
	}
}
