package reassign

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// This file handles moves with an unknown result. The provider may still carry one out for Config.Switch,
// so it has not failed, and it may take the addresses from where they were last confirmed.

// freshTime is how long a client shows the location of the addresses, while a move may still arrive.
const freshTime = 5 * time.Second

// doubt is what a node knows about the moves of all members that had an unknown result.
type doubt struct {
	last      time.Duration // when the latest one ended; 0 if there was none
	accepted  time.Duration // when the latest accepted move of this node began, which supersedes earlier ones
	validFrom time.Duration // an older Confirmation does not show where the addresses are; 0 if any does
}

// noteUnknown records that a move with an unknown result has ended. The zero instant is none.
func (m *Machine) noteUnknown(at time.Duration) {
	d := &m.doubt
	isNewer := func(than time.Duration) bool { return than == 0 || at > than }
	if at == 0 || !isNewer(d.last) || !isNewer(d.accepted) {
		return
	}
	d.last = at
	if m.failedReads == 0 { // otherwise keep the backoff
		m.pollAt = min(m.pollAt, max(at, m.asked+m.paced(fastPoll)))
	}
	if isNewer(d.validFrom) {
		d.validFrom = at
	}
}

// noteResult updates the doubt after a move that the provider has accepted, or may have carried out.
func (m *Machine) noteResult(now time.Duration, w *Move, isAccepted bool) {
	if isAccepted {
		if m.sent >= m.doubt.last {
			m.doubt = doubt{accepted: m.sent}
		}
		return
	}
	// A retry towards the confirmed location cannot take the addresses away. The first move of a term
	// stands for those of the previous holder, which may be unable to report them.
	if isFirst := m.misses == 0 && !m.had; isFirst || w.To != m.confirmed.At {
		m.noteUnknown(now)
	}
}

// doubtEnd returns until when a move may still arrive, or 0.
func (m *Machine) doubtEnd() time.Duration {
	if m.doubt.last == 0 {
		return 0
	}
	return m.doubt.last + m.cfg.Switch
}

// isInDoubt reports whether a move may have arrived after the latest Confirmation.
func (m *Machine) isInDoubt() bool { return m.doubt.last != 0 && m.confirmed.When < m.doubtEnd() }

// isOutdated reports whether a move with an unknown result has made the latest Confirmation worthless.
func (m *Machine) isOutdated() bool { return m.doubt.last != 0 && m.confirmed.When < m.doubt.validFrom }

// expire outdates the Confirmation of a holder whose reads fail, as they would not show a late move.
func (m *Machine) expire(now time.Duration) {
	if m.failedReads == 0 || !m.isInDoubt() || m.isOutdated() {
		return
	}
	if at := m.confirmed.When + freshTime; at > now {
		m.sooner(at)
		return
	}
	m.doubt.validFrom = m.confirmed.When + 1
}

// awaitOwnMove returns until when a holder waits for its move instead of handing the instance back, or 0.
// It waits if it took over because it had the addresses. The previous holder's late move has then taken
// them, and its own comes next. Another handback would repeat that without end.
func (m *Machine) awaitOwnMove(now time.Duration) time.Duration {
	if !m.beganHere || m.wrote <= m.since {
		return 0
	}
	if now-m.overdueAt > lossAge {
		m.overdue = 0
	}
	// The wait doubles, because the provider may be even slower than Config.Switch.
	return min(m.attempted, m.wrote) + backoff.Delay(m.cfg.Switch, longCalm, m.overdue)
}
