package veto

import (
	"bytes"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Backups with equal priorities have equal timers, so chance would pick the successor. A backup therefore
// gives a head start to each member that has just replied as a candidate and wins the tie.

const (
	// tieStep is the head start of one such member. It covers a late wakeup and the claim of a lease.
	tieStep = 50 * time.Millisecond
	// maxTieSteps limits the delay if none of them takes over.
	maxTieSteps = 3
)

// NoteCandidate records whether a member that has replied wins a tie. Step does that for the machine's own
// queries, so call it only for those of an election.
func (m *Machine) NoteCandidate(now vrrp.Instant, a *Answer) {
	p := m.member(a.From)
	if p == nil {
		return
	}
	p.winsTieAt = 0
	if a.Kind == NotHolding && a.Candidate && m.losesTieTo(a) {
		p.winsTieAt = now
	}
}

func (m *Machine) losesTieTo(a *Answer) bool {
	switch {
	case a.Priority != m.priority:
		return false
	case m.cfg.Leased:
		return bytes.Compare(a.From[:], m.cfg.Self[:]) > 0 // as lease.Precedes
	}
	return a.Source.Compare(m.source) > 0
}

// tieWait returns what is left of the head start of other backups. The first call in a silence starts it.
func (m *Machine) tieWait(now vrrp.Instant) time.Duration {
	b := &m.backup
	if b.waited {
		return 0 // a better candidate has had a whole interval
	}
	if b.tieUntil == 0 {
		var steps time.Duration
		for _, p := range m.members {
			if p.winsTieAt > b.lanAt && now.Sub(p.winsTieAt) <= 2*m.interval {
				steps++
			}
		}
		if steps == 0 {
			return 0
		}
		b.tieUntil = now.Add(min(steps, maxTieSteps) * min(tieStep, m.interval/4))
	}
	return b.tieUntil.Sub(now)
}
