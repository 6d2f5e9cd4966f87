package meshspeaker

import (
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lease"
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

// ProlongAll is Prolong for all instances.
func (s *Speaker) ProlongAll() {
	if s.leases != nil && !s.leases.holder.Idle() {
		s.leases.holder.Prolong()
		s.leases.needsFlush = true
		s.Settle(s.loop.Now())
	}
}

// HasLongLeases reports whether every lease that is held lasts for more than half of the longest
// possible duration.
func (s *Speaker) HasLongLeases() bool {
	enough := s.loop.Now().Add(lease.MaxDuration / 2)
	l := s.leases
	if l == nil {
		return true
	}
	holdsShort := func(g *leaseGroup) bool { return g != nil && g.holds() && g.until != 0 && g.until < enough }
	keepsShort := func(h *handover) bool {
		w, whole := l.holder.FullyHeld(s.loop.Now(), h.id)
		return whole && w.Until < enough
	}
	return !slices.ContainsFunc(l.groups, holdsShort) && !slices.ContainsFunc(l.handovers.pending, keepsShort)
}

// HandOver returns the state for a successor, and frees the ports of the peer link for it. It
// neither resigns nor releases anything. The caller must not use the Speaker afterwards.
func (s *Speaker) HandOver() Saved {
	saved := Saved{Speaker: s.Save()}
	if s.leases != nil {
		saved.Leases, saved.LeaseEnds = new(s.leases.holder.Save()), map[string]vrrp.Instant{}
		saved.Handovers = s.leases.handovers.save()
		if s.leases.voter.Set() == 0 {
			saved.Leases.Set = 0 // the set may be old, and the successor would start to vote with it
		}
		for _, in := range s.instances {
			if in != nil && in.Holds && in.leaseGroup != nil {
				saved.LeaseEnds[in.Config.Name] = in.leaseGroup.until
			}
		}
	}
	s.closePeerLink()
	return saved
}

// Inherit gives the committed instances the state of a predecessor that has ended, with the same
// configuration. Call it after EnableLeases, but before SetPolicy and SetPeerLink. Resume follows.
func (s *Speaker) Inherit(saved *Saved) {
	s.Restore(&saved.Speaker)
	if s.leases != nil && saved.Leases != nil {
		s.leases.inherit(s.loop.Now(), saved)
	}
}

// Resume starts the Router with the inherited state.
func (s *Speaker) Resume() {
	if s.leases != nil {
		s.leases.endWithLeases(s.loop.Now()) // this process cannot rely on a gate yet
	}
	s.Speaker.Resume()
	now := s.loop.Now()
	for _, in := range s.instances {
		if in != nil {
			s.resumeTerm(in)
			s.vetoTimers(now, in)
			s.vetoSelf(now, in)
		}
	}
	s.Settle(now)
}

// inherit continues the leases of the groups that hold their addresses, and those of handovers.
func (l *leases) inherit(now vrrp.Instant, saved *Saved) {
	held := slices.DeleteFunc(slices.Clone(l.groups), func(g *leaseGroup) bool { return g == nil || !g.holds() })
	groupOf := map[lease.Address]lease.ID{}
	for _, g := range held {
		for _, a := range g.addresses {
			groupOf[a] = g.id
		}
	}
	l.inheritHandovers(now, saved.Handovers, groupOf)
	l.holder.Inherit(now, saved.Leases, groupOf)
	for _, g := range held {
		for _, in := range g.instances {
			g.until = vrrp.Earliest(g.until, saved.LeaseEnds[in.Config.Name])
		}
		for _, in := range g.instances {
			l.host.Leased(in.ID, g.until, false)
		}
		l.watchExpiry(g)
		g.unleased = !l.holder.Has(g.id)
		l.holder.Claim(now, g.id, g.addresses, l.epoch(g), g.instances[0].Priority, false)
	}
	l.needsFlush = true
}
