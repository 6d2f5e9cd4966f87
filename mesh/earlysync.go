package mesh

import (
	"math/rand/v2"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// settleLoop makes a new node run a few early push/pull exchanges. Otherwise it could miss news for
// a minute or more. When many nodes start together some gossip is lost, and memberlist says nothing
// at all about a member that was suspect when this node joined (mergeState and suspectNode in its
// state.go).
func (m *Mesh) settleLoop() {
	plan := settling{last: m.start}
	for time.Since(m.start) < settleTime {
		select {
		case <-m.ctx.Done():
			return
		case <-time.After(settlePoll/2 + rand.N(settlePoll)):
		}
		others := m.others()
		if !plan.due(len(others), m.countUnmet(), m.lastJoinTime(), time.Now()) {
			continue
		}
		if _, err := m.list.Join([]string{others[rand.IntN(len(others))].Addr}); err != nil {
			m.log.Debug("push/pull with another member failed", "err", err) // the next member may reply
		}
	}
}

// countUnmet counts the nodes that appear in gossip but are not yet members here.
func (m *Mesh) countUnmet() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for uuid, doc := range m.table {
		if m.members[uuid] == nil && !m.table.left(uuid, doc.boot) && !m.cfg.Removed(uuid) {
			n++
		}
	}
	return n
}

const (
	settleTime  = time.Minute
	settlePoll  = 200 * time.Millisecond
	settlePause = 1500 * time.Millisecond // delay of the first exchange; it doubles each time
	// the delay while gossip mentions nodes that are not members here
	settleSoon    = 400 * time.Millisecond
	settleMaxWait = 10 * time.Second // how long a node in a large cluster waits for joins to stop
)

// settling schedules the early push/pull exchanges of a new node.
type settling struct {
	rounds int
	last   time.Time // time of the last exchange, or of startup
	came   time.Time // time of the latest join, as of the previous call to due
}

// due reports whether to run an exchange now. The intervals grow, because a node with a new address
// is admitted only after its old one is declared dead. In a large cluster it waits until joins
// stop, since an earlier exchange would be outdated at once.
func (s *settling) due(others, unmet int, came, now time.Time) bool {
	pause, since := settlePause, s.last
	if others < fewNodes {
		pause *= 2
	} else {
		if came != s.came {
			s.came, s.rounds = came, 0
		}
		if came.After(s.last) && now.Sub(s.last) < settleMaxWait {
			since = came
		}
	}
	if unmet > 0 {
		pause = settleSoon
	}
	if others == 0 || now.Sub(since) < backoff.Delay(pause, backoff.Unlimited, s.rounds) {
		return false
	}
	s.rounds, s.last = s.rounds+1, now
	return true
}

// maxAnnounced is the number of other members up to which a node announces its return to each of them.
const maxAnnounced = 8

// announceReturn contacts all members of the previous run at once, so that neither a dead seed nor a
// round of gossip delays the node's return. That takes two exchanges. In the first, the node learns
// that it counts as dead or departed, and refutes that. The second delivers the refutation.
func (m *Mesh) announceReturn() {
	if len(m.cfg.Known) > maxAnnounced {
		return
	}
	for _, addr := range m.cfg.Known {
		m.wg.Go(func() {
			for range 2 {
				if _, err := m.list.Join([]string{addr.String()}); err != nil {
					return // joinLoop retries, and reports the error
				}
			}
		})
	}
}
