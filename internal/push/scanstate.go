package push

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// planValidity is how long a push may reuse the probes of its plan.
const planValidity = 5 * time.Minute

// scanState is what the scans of this node share with other requests. Its zero value is ready for use.
type scanState struct {
	mu      sync.Mutex
	running map[*scan]client.ProbeProgress
	plans   map[string]plannedScan // by configstore.TextHash
}

// plannedScan has the probes of a plan that found no address in use.
type plannedScan struct {
	ended   time.Time
	replies map[string]*usageReply
}

// progress returns the progress of the running scans.
func (t *scanState) progress() []client.ProbeProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.running))
}

func (t *scanState) setProgress(s *scan, p client.ProbeProgress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running = map[*scan]client.ProbeProgress{}
	}
	t.running[s] = p
}

func (t *scanState) endProgress(s *scan) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, s)
}

// keepPlan stores the probes of a plan for its push. The rest of a reply describes the node, and is not kept.
func (t *scanState) keepPlan(hash string, replies map[string]*usageReply) {
	plan := plannedScan{ended: time.Now(), replies: map[string]*usageReply{}}
	for name, r := range replies {
		plan.replies[name] = &usageReply{Silent: r.Silent, Replied: r.Replied, Shared: r.Shared}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.plans == nil {
		t.plans = map[string]plannedScan{}
	}
	maps.DeleteFunc(t.plans, func(_ string, p plannedScan) bool { return time.Since(p.ended) > planValidity })
	t.plans[hash] = plan
}

// takePlan returns the probes of a recent plan, or nil, and forgets them.
func (t *scanState) takePlan(hash string) map[string]*usageReply {
	t.mu.Lock()
	defer t.mu.Unlock()
	plan := t.plans[hash]
	delete(t.plans, hash)
	if time.Since(plan.ended) > planValidity {
		return nil
	}
	return plan.replies
}
