package mesh

import (
	"errors"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/mesh/link"
)

// refusals has the time.Time of the last refused connection for each address whose node has another key.
type refusals struct{ byAddr sync.Map }

// note takes the result of a dial.
func (r *refusals) note(addr string, err error) {
	switch {
	case err == nil:
		r.byAddr.Delete(addr)
	case errors.Is(err, link.ErrOtherKey):
		r.byAddr.Store(addr, time.Now())
	}
}

// IsRefused reports whether a running node of this cluster has lately been found to have another key.
func (m *Mesh) IsRefused() bool {
	at := m.refusedAt.Load()
	return at != nil && m.isRecent(*at)
}

// IsRefusedBy is IsRefused for the node at one address, which includes the port.
func (m *Mesh) IsRefusedBy(addr string) bool {
	at, found := m.transport.refusals.byAddr.Load(addr)
	return found && m.isRecent(at.(time.Time))
}

// isRecent reports whether the next attempt to join would not have repeated a refusal yet.
func (m *Mesh) isRecent(refusal time.Time) bool {
	longestRound := dialTimeout + m.maxJoinPause()*3/2
	return time.Since(refusal) < longestRound+time.Second
}
