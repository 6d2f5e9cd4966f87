package cloud

import (
	"slices"
	"time"
)

// Waiting is a member that takes a unit over when it has been the better holder for long enough.
type Waiting struct {
	Unit   string
	Member string
	Lasted time.Duration // how long it has been the better holder
}

// Busy reports whether a provider is moving an address for this node.
func (s *Service) Busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.units, func(u *unit) bool { return u.machine.Moving() })
}

// Waiting returns the running delays, for the next process of a restart.
func (s *Service) Waiting() (list []Waiting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		if member, lasted := u.machine.Better(s.now()); member != "" {
			list = append(list, Waiting{Unit: u.name, Member: member, Lasted: lasted})
		}
	}
	return list
}

// Inherit continues the delays of a previous process. Call it after the first Apply.
func (s *Service) Inherit(list []Waiting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range list {
		if at := slices.IndexFunc(s.units, func(u *unit) bool { return u.name == w.Unit }); at >= 0 {
			s.units[at].machine.InheritBetter(s.now(), w.Member, w.Lasted)
		}
	}
}
