package fencing

import (
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Saved is the state with which a Speaker in another process continues.
type Saved struct {
	Speaker speaker.Saved `json:"speaker"`
	Leases  *lease.Saved  `json:"leases,omitempty"` // nil without EnableLeases
	// LeaseEnds has the end of each master's lease, by name; 0: it has none, or one without an end.
	LeaseEnds map[string]vrrp.Instant `json:"lease_ends,omitempty"`
	Handovers []SavedHandover         `json:"handovers,omitempty"`
}

// HandOver returns the state for a successor, and frees the ports of the peer link for it. It
// neither resigns nor releases anything. The caller must not use the Speaker afterwards.
func (s *Speaker) HandOver() Saved {
	saved := Saved{Speaker: s.Save()}
	s.Quorum.save(&saved)
	s.closePeerLink()
	return saved
}

// Inherit gives the committed instances the state of a predecessor that has ended, with the same
// configuration. Call it after EnableLeases, but before SetPolicy and SetPeerLink. Resume follows.
func (s *Speaker) Inherit(saved *Saved) {
	s.Restore(&saved.Speaker)
	s.Quorum.inherit(s.loop.Now(), saved)
}

// Resume starts the Router with the inherited state.
func (s *Speaker) Resume() {
	s.Quorum.endWithLeases(s.loop.Now()) // this process cannot rely on a gate yet
	s.Speaker.Resume()
	now := s.loop.Now()
	for _, in := range s.instances.all {
		if in != nil {
			s.Availability.resumeTerm(in)
			s.Vetoes.updateTimers(now, in)
			s.Vetoes.updateSelf(now, in)
		}
	}
	s.Settle(now)
}
