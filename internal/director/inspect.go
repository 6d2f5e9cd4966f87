package director

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/director/balance"
)

const (
	// inspectionWait is how long a node's report waits for a new inspection before it uses the
	// previous one. The other members wait for that report only briefly.
	inspectionWait = 100 * time.Millisecond
	// inspectionInterval is the pause between background inspections in a mesh. They keep the
	// previous one recent on a machine that is too busy for inspectionWait.
	inspectionInterval = 3 * time.Second
	// An inspection is reused for inspectionCostFactor times its duration, but for at most
	// maxInspectionAge.
	inspectionCostFactor = 10
	maxInspectionAge     = 10 * time.Second
)

// inspections runs the Balancer's inspections on demand, one at a time. It is safe for concurrent
// use.
type inspections struct {
	mu      sync.Mutex
	last    balance.Inspection
	until   time.Time     // when last becomes outdated
	running chan struct{} // closed when the current inspection ends; nil if there is none
}

// get returns a recent inspection, or the previous one if ctx ends first.
func (c *inspections) get(ctx context.Context, b *balance.Balancer) balance.Inspection {
	if done := c.start(b, 0); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// start begins an inspection if the last one has been outdated for the given time. It returns nil
// if none is running.
func (c *inspections) start(b *balance.Balancer, outdatedFor time.Duration) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if c.running != nil || began.Sub(c.until) < outdatedFor {
		return c.running
	}
	c.running = make(chan struct{})
	go func() {
		result := b.Inspect(context.Background())
		c.mu.Lock()
		defer c.mu.Unlock()
		c.last, c.until = result, time.Now().Add(min(inspectionCostFactor*time.Since(began), maxInspectionAge))
		close(c.running)
		c.running = nil
	}()
	return c.running
}

// hasHostFault reports whether the last inspection found that this host cannot balance.
func (c *inspections) hasHostFault() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last.HasHostFault
}

// expire makes the next get start a new inspection.
func (c *inspections) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.until = time.Time{}
}

// inspect returns what keeps this node's virtual servers from working.
func (s *Service) inspect(ctx context.Context) balance.Inspection {
	if b := s.Balancer(); b != nil {
		return s.inspections.get(ctx, b)
	}
	return balance.Inspection{}
}

// InspectAgain is inspect without the cached result, because an operator may just have changed a setting.
func (s *Service) InspectAgain(ctx context.Context) balance.Inspection {
	s.inspections.expire()
	return s.inspect(ctx)
}

// refreshInspection starts a background inspection if one is due. Large configurations get fewer.
func (s *Service) refreshInspection() {
	if b := s.Balancer(); b != nil {
		s.inspections.start(b, s.inspectionPause())
	}
}

func (s *Service) inspectionPause() time.Duration {
	return max(inspectionInterval, time.Duration(s.planSize.Load())*inspectionPausePerServer)
}

// inspectionPausePerServer keeps the background inspections below 1 % of a core.
const inspectionPausePerServer = time.Millisecond

// report adds the inspection to this node's status.
func (s *Service) report(n *status.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), inspectionWait)
	defer cancel()
	found := s.inspect(ctx)
	n.Alarms = append(n.Alarms, found.Alarms...)
	n.Alarms = append(n.Alarms, found.DeadServers...)
	if balanced := s.balanced.Load(); balanced != nil {
		n.Balanced = *balanced
	}
	if found.Director != nil {
		n.Director = new(*found.Director) // other reports share the inspection
		s.Chooser.report(n)
	}
}

// ReloadWarnings returns how the configuration that was applied last harms this node's clients.
func (s *Service) ReloadWarnings() []string {
	if list := s.warnings.Load(); list != nil {
		return slices.Concat(*list, s.set.Copies.Masquerading())
	}
	return nil
}

// Risks returns how a configuration would harm this node's clients.
func (s *Service) Risks(ctx context.Context, next *config.Config) []string {
	if b := s.Balancer(); b != nil {
		return append(b.Risks(ctx, next), s.set.Copies.Masquerading()...)
	}
	return nil
}
