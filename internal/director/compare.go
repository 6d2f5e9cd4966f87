package director

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/internal/director/ranking"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const (
	// comparisonInterval is the pause between two comparisons for track_checks. Large configurations get
	// comparisonPausePerServer instead, which keeps the cost near 1 % of a core.
	comparisonInterval       = 500 * time.Millisecond
	comparisonPausePerServer = 100 * time.Microsecond
)

// compareDirectors compares this node's check results with those of the others, until ctx ends.
func (s *Service) compareDirectors(ctx context.Context) {
	var comparison ranking.Comparison
	for {
		if b := s.Balancer(); b != nil {
			peers, services := b.Reach()
			s.Chooser.update(comparison.Step(s.Chooser.now(), peers, services), s.inspections.hasHostFault())
		}
		if !clock.Wait(ctx, s.comparisonPause()) {
			return
		}
	}
}

func (s *Service) comparisonPause() time.Duration {
	if !s.Chooser.isTracking() {
		return s.inspectionPause() // only status uses the result
	}
	return max(comparisonInterval, time.Duration(s.planSize.Load())*comparisonPausePerServer)
}
