package bfd

import (
	"net/netip"
	"slices"
)

// Peer is the configuration and the addresses of one session.
type Peer struct {
	Name     string
	Neighbor netip.Addr
	Source   netip.Addr // the zero Addr: whatever the kernel takes
	Multihop bool       // RFC 5883: port 4784
	// MinTTL is the lowest TTL or hop limit of a packet that is taken; 0 takes
	// all. RFC 5881 section 5 asks for 255.
	MinTTL  int
	TTL     int // of what is sent
	Session Config
}

// ID identifies a session. It continues under any configuration with the same ID.
type ID struct {
	Name     string     `json:"name"`
	Neighbor netip.Addr `json:"neighbor"`
	Source   netip.Addr `json:"source,omitzero"`
	Multihop bool       `json:"multihop,omitempty"`
}

func (p *Peer) id() ID {
	return ID{Name: p.Name, Neighbor: p.Neighbor, Source: p.Source, Multihop: p.Multihop}
}

// Directed is an action of one of a Set's sessions.
type Directed struct {
	Peer   *Peer
	Action Action
}

// Set is the sessions of a node. The slices that its methods return are valid
// until the next call.
type Set struct {
	members []*member
	// restored has the sessions that the next Configure starts as suspended.
	restored []ID
	out      []Directed
	rx       Received // reused: a packet costs no allocation
}

type member struct {
	peer    Peer
	session *Session
}

// Configure replaces the peers. Remaining sessions keep their state and discriminator. Removed ones
// notify their neighbour once.
func (s *Set) Configure(now Instant, peers []Peer) []Directed {
	s.out = s.out[:0]
	old := s.members
	s.members = nil
	for n := range peers {
		p := peers[n]
		at := slices.IndexFunc(old, func(m *member) bool { return m.peer.id() == p.id() })
		if at < 0 {
			m := &member{peer: p, session: New(p.Session)}
			m.session.suspended = slices.Contains(s.restored, p.id())
			s.members = append(s.members, m)
			continue
		}
		m := old[at]
		old = slices.Delete(old, at, at+1)
		p.Session.Discriminator = m.peer.Session.Discriminator
		m.peer = p
		s.members = append(s.members, m)
		s.step(now, m, &Configure{Config: p.Session})
	}
	s.restored = nil
	for _, m := range old {
		s.step(now, m, &Disable{})
	}
	for _, m := range s.members {
		if state, _ := m.session.State(); state == AdminDown {
			s.step(now, m, &Start{})
		}
	}
	return s.out
}

// Envelope is what the IP and UDP headers say about a received packet.
type Envelope struct {
	From, To netip.Addr
	Multihop bool // it came to the port of RFC 5883
	TTL      int  // 0 if it is unknown
}

// Receive takes a packet from the network. An error is ErrDiscarded: the packet
// changed nothing.
func (s *Set) Receive(now Instant, e Envelope, b []byte) ([]Directed, error) {
	s.out = s.out[:0]
	p, err := Parse(b)
	if err != nil {
		return nil, err
	}
	m := s.find(e, p.Yours)
	if m == nil {
		// "If the Your Discriminator field is nonzero, it MUST be used to select
		// the session with which this BFD packet is associated. If no session is
		// found, the packet MUST be discarded." (RFC 5880 section 6.8.6)
		return nil, discarded("no session from %s to %s with discriminator %08x", e.From, e.To, p.Yours)
	}
	if e.TTL < m.peer.MinTTL {
		return nil, discarded("TTL %d, at least %d is expected", e.TTL, m.peer.MinTTL)
	}
	s.rx.Packet = p
	s.step(now, m, &s.rx)
	return s.out, nil
}

// find selects by the discriminator alone (RFC 5880 section 6.3). Without one it selects by both
// addresses, and a session without a Source takes the packets that no other session matches.
func (s *Set) find(e Envelope, discr uint32) (found *member) {
	for _, m := range s.members {
		if m.peer.Multihop != e.Multihop {
			continue
		}
		if m.peer.Session.Discriminator == discr {
			return m
		}
		if discr != 0 || m.peer.Neighbor != e.From {
			continue
		}
		if m.peer.Source == e.To {
			return m
		}
		if hasAnySource := !m.peer.Source.IsValid() || m.peer.Source.IsUnspecified(); hasAnySource && found == nil {
			found = m
		}
	}
	return found
}

// Tick advances every session whose deadline has passed. The result is valid until the next call.
func (s *Set) Tick(now Instant) []Directed {
	s.out = s.out[:0]
	for _, m := range s.members {
		if at, ok := m.session.Deadline(); ok && now >= at {
			s.step(now, m, &Tick{})
		}
	}
	return s.out
}

// Stop disables all sessions, so that no neighbour waits for a detection time.
func (s *Set) Stop(now Instant) []Directed {
	s.out = s.out[:0]
	for _, m := range s.members {
		s.step(now, m, &Disable{})
	}
	return s.out
}

// Deadline returns the earliest deadline of any session, or false if there is none.
func (s *Set) Deadline() (first Instant, any bool) {
	for _, m := range s.members {
		if at, ok := m.session.Deadline(); ok && (!any || at < first) {
			first, any = at, true
		}
	}
	return first, any
}

// State is a session's state; false where there is no such session.
func (s *Set) State(name string) (State, Diag, bool) {
	for _, m := range s.members {
		if m.peer.Name == name {
			state, diag := m.session.State()
			return state, diag, true
		}
	}
	return AdminDown, NoDiag, false
}

// IsSuspended is Session.IsSuspended; false where there is no such session.
func (s *Set) IsSuspended(name string) bool {
	return slices.ContainsFunc(s.members, func(m *member) bool { return m.peer.Name == name && m.session.suspended })
}

func (s *Set) step(now Instant, m *member, ev Event) {
	for _, a := range m.session.Step(now, ev) {
		s.out = append(s.out, Directed{Peer: &m.peer, Action: a})
	}
}
