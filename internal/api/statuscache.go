package api

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
)

// cachedStatus is one collection of the cluster's status, which serves many requests.
type cachedStatus struct {
	at     time.Time      // when the collection ended
	took   time.Duration  // how long it took
	writes uint64         // StatusCache.writes when it began
	input  diagnose.Input // without the output of tracked scripts, like status and json
	status status.Status
	etag   string
	json   func() ([]byte, error) // encodes status once
	// jsonWithOutput is json for clients that may see secrets.
	jsonWithOutput func() ([]byte, error)
}

// StatusCache shares one collection of the cluster's status between network clients, because each
// collection queries every member. It is safe for concurrent use.
type StatusCache struct {
	collect func(context.Context) diagnose.Input
	writes  atomic.Uint64 // counts the calls of drop

	mu   sync.Mutex
	last *cachedStatus
}

// NewStatusCache returns a cache that calls collect to query the members.
func NewStatusCache(collect func(context.Context) diagnose.Input) *StatusCache {
	return &StatusCache{collect: collect}
}

const (
	// pageMaxAge is how old a status served over the network may be. The response says its age.
	pageMaxAge = time.Second
	// metricsMaxAge is how old the status behind the metrics of a large cluster may be.
	metricsMaxAge  = 5 * time.Second
	collectTimeout = 2 * time.Second
)

// drop outdates the cached status, and one that is being collected. It does not wait for that collection.
func (c *StatusCache) drop() { c.writes.Add(1) }

// get returns the cached status. It collects a new one if that is older than both maxAge and
// costFactor times its collection time, so that busy machines collect less often.
func (c *StatusCache) get(maxAge, costFactor time.Duration) *cachedStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	writes := c.writes.Load()
	if x := c.last; x == nil || x.writes != writes || time.Since(x.at) > max(maxAge, costFactor*x.took) {
		began := time.Now()
		// Not the request's context: other requests wait for the same result.
		ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
		defer cancel()
		whole := c.collect(ctx)
		x := &cachedStatus{writes: writes, input: whole.WithoutCheckOutput()}
		x.status = diagnose.Assemble(x.input)
		x.at, x.took = time.Now(), time.Since(began)
		x.etag = stateTag(&x.status)
		x.json = sync.OnceValues(func() ([]byte, error) { return json.Marshal(&x.status) })
		x.jsonWithOutput = sync.OnceValues(func() ([]byte, error) { return json.Marshal(diagnose.Assemble(whole)) })
		c.last = x
	}
	return c.last
}

// ForMetrics returns a status that is recent enough for the metrics of a large cluster.
func (c *StatusCache) ForMetrics() status.Status { return c.get(metricsMaxAge, 10).status }

// summaryFor returns the alarms and holders as another node would see them. If that node did not
// reply to the collection, it returns this node's view.
func (x *cachedStatus) summaryFor(uuid string) status.Status {
	in := x.input
	if at := slices.IndexFunc(in.Others, func(n status.Node) bool { return n.Live && n.UUID == uuid }); at >= 0 {
		in.Others = slices.Clone(in.Others)
		in.Self, in.Others[at], in.Deaf = in.Others[at], in.Self, nil
	}
	now := diagnose.Assemble(in)
	for n := range now.Instances {
		now.Instances[n].Peers = nil // large, and not needed for metrics
	}
	return status.Status{Node: now.Node, AsOf: now.AsOf, Service: now.Service, Quorum: now.Quorum, Instances: now.Instances, Alarms: now.Alarms}
}
