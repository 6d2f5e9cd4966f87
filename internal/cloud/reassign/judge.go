package reassign

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

type cause int

const (
	taken    cause = iota // this node has become the holder
	unseen                // it is the holder, and their location is unknown
	returned              // a planned move has failed
	retried               // they are here, and the last write has failed
	free                  // they are unassigned, or at a member that does not hold
	silent                // they are at a member that is unreachable
	foreign               // they are at a machine that is not a member
)

var causeTexts = [...]string{
	"this node has become MASTER", "this node is the holder, and the provider does not report where it is", "its successor has not taken it",
	"the last attempt has failed",
	"it was assigned to a node that is not the holder", "it was assigned to an unreachable node", "it was assigned to another machine",
}

type loss struct {
	at    time.Duration
	cause cause
}

const (
	lossAge = 2 * time.Hour // older losses do not count

	foreignWindow = 10 * time.Minute
	foreignTries  = 3 // moves within foreignWindow

	freeTime  = 10 * time.Minute
	freeTries = 3 // immediate moves within freeTime
)

// earlierLosses counts the losses since an instant, without the current one of s, whose move may be failing.
func (m *Machine) earlierLosses(s *addressState, c cause, since time.Duration) (n int) {
	for _, l := range m.losses {
		if l.cause == c && l.at >= since && l.at < s.lost {
			n++
		}
	}
	return n
}

// judge processes the result of a read, and reports whether all addresses are here.
func (m *Machine) judge(now time.Duration, places []provider.Place) (here bool) {
	for len(m.losses) > 0 && now-m.losses[0].at > lossAge {
		m.losses = m.losses[1:]
	}
	all := make(map[provider.Target]int)
	for n := range m.addresses {
		s := &m.addresses[n]
		found := provider.Place{Address: s.place.Address}
		for _, p := range places {
			if p.Address == found.Address && p.Known {
				found = p
			}
		}
		if found.Known && found.At != s.left {
			s.left = ""
		}
		wasHere := m.isHere(*s)
		s.place = found
		if !found.Known {
			continue
		}
		if all[found.At]++; found.At == m.self {
			if !wasHere {
				s.hereSince = now
			}
			s.hereUntil = now
			s.due, s.lost, m.had, m.seen = never, never, true, true
			continue
		}
		isCurrent := now >= m.quiet || m.confirms && s.hereUntil > m.wrote
		if isCurrent && m.handover == nil && s.left == "" && (s.due == never || s.cause >= free) {
			m.lose(now, s)
		}
	}
	m.confirmByRead(now)
	if m.handover != nil {
		m.arrived(now, all[m.handover.target] == len(m.addresses), all[""] > 0)
		return false
	}
	if here = all[m.self] == len(m.addresses); here {
		m.settles, m.misses, m.retry = settling, 0, 0
	}
	return here
}

// lose schedules taking back an address that is elsewhere.
func (m *Machine) lose(now time.Duration, s *addressState) {
	if s.lost == never {
		s.lost = now
	}
	if s.due = never; m.paused {
		return
	}
	if !m.had { // this node's previous process did not move it
		s.due, s.cause = now, taken
		return
	}
	holder := m.memberAt(s.place.At)
	wait := time.Duration(0)
	switch {
	case s.place.At == "" || holder != nil && (m.cfg.Leased || !holder.Holds && !holder.isSilent()):
		s.cause = free
		if n := m.earlierLosses(s, free, now-freeTime); n >= freeTries {
			wait = backoff.Delay(settling, 8*settling, n-freeTries)
		}
	case holder != nil && !holder.isSilent(): // it holds too, and serves the clients
		return
	case s.wasGivenAway():
		s.cause = returned
	case holder != nil || m.standing == Apart:
		s.due, s.cause = m.reclaimAt(now, s, holder), silent
		return
	default:
		s.cause = foreign
		if m.earlierLosses(s, foreign, now-foreignWindow) >= foreignTries {
			s.left = s.place.At
			return
		}
	}
	s.due = s.lost + wait
}

func (m *Machine) memberAt(t provider.Target) *Member {
	for n := range m.members {
		if o := &m.members[n]; o.Target != "" && o.Target == t {
			return o
		}
	}
	return nil
}

// pause returns the backoff after n consecutive failures.
func pause(e *provider.Error, n int) time.Duration {
	grown := backoff.Delay(time.Second, 5*time.Second, n-1) // short, because clients are waiting
	switch e.Kind {
	case provider.Throttled:
		return min(max(e.Pause, grown), 5*time.Minute)
	case provider.Denied, provider.Misplaced, provider.Refused:
		return backoff.Delay(5*time.Second, time.Minute, n-1) // an operator has to fix it
	case provider.Unreached, provider.Uncertain, provider.Busy, provider.Expired:
	}
	return grown
}
