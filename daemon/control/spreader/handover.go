package spreader

import "time"

// Busy reports whether this node is taking or giving a unit.
func (s *Service) Busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.planner.Moving()
}

// HandOver is Close for a restart. It returns for how long each unit has been healthy.
func (s *Service) HandOver() map[string]time.Duration {
	s.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.planner.HealthyFor(s.now())
}

// Inherit continues the preempt_delay of units from a result of HandOver. Call it before Observe.
func (s *Service) Inherit(healthyFor map[string]time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.planner.Inherit(s.now(), healthyFor)
}
