package balance

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// addConnections adds the kernel's counters to the real servers, summed over the services of each
// virtual server.
func (b *Balancer) addConnections(ctx context.Context, s *survey) {
	all := b.counters(ctx)
	if all == nil {
		return
	}
	type dest struct {
		service lvs.Key
		real    netip.AddrPort
	}
	byDest := make(map[dest]*ipvs.DestCounters)
	for i := range all {
		for j := range all[i].Dests {
			byDest[dest{all[i].Key, all[i].Dests[j].Real}] = &all[i].Dests[j]
		}
	}
	for i := range s.planned {
		v := &s.planned[i]
		for j := range v.Reals {
			r := &s.VirtualServers[i].RealServers[j]
			for k, service := range v.Services {
				d := byDest[dest{service, v.Config.DestOf(v.Reals[j].Config, service)}]
				if d == nil {
					continue
				}
				if r.Connections == nil {
					r.Connections, r.Served = &status.Connections{}, &status.Connections{}
				}
				counted := status.Connections{Active: d.Active, Inactive: d.Inactive, Persistent: d.Persistent}
				counted.Open = b.countOpen(ctx, s, service, d, r.Drain != nil)
				r.Connections.Add(&counted)
				if s.holdings[i][k] == held {
					r.Served.Add(&counted)
				}
			}
		}
	}
}

// countOpen returns how many of a destination's entries a client may still use. The kernel counts
// closed TCP connections and all UDP flows as inactive.
func (b *Balancer) countOpen(ctx context.Context, s *survey, service lvs.Key, d *ipvs.DestCounters, isDrained bool) uint32 {
	open := d.Active
	if isDrained && s.templatesSurvive {
		open += d.Persistent
	}
	switch {
	case service.Protocol == lvs.UDP:
		return open + d.Inactive
	case service.FWMark == 0 || !isDrained || open > 0 || d.Inactive == 0:
		return open
	}
	// A mark can carry both protocols. Listing the table is expensive, so it is left to the end of
	// a drain.
	flows, err := b.flows.list(ctx, s.kernel)
	if err != nil {
		return d.Inactive
	}
	for flow, count := range flows {
		if flow.Protocol == lvs.UDP && belongsTo(&flow, service, d.Real) {
			open += count
		}
	}
	return min(open, d.Inactive)
}

// belongsTo reports whether a flow may go through a service to a destination. Flows have no mark.
func belongsTo(flow *ipvs.Flow, service lvs.Key, dest netip.AddrPort) bool {
	covers := func(pattern, actual netip.AddrPort) bool {
		return pattern.Addr() == actual.Addr() && (pattern.Port() == 0 || pattern.Port() == actual.Port())
	}
	inService := flow.Protocol == service.Protocol && covers(netip.AddrPortFrom(service.Addr, service.Port), flow.Virtual)
	return covers(dest, flow.Real) && (service.FWMark != 0 || inService)
}

const (
	// flowsTimeout bounds one listing of the kernel's connections.
	flowsTimeout = time.Second
	// A listing is reused for flowsCostFactor times its duration.
	flowsCostFactor = 20
)

// flowCache limits how often the kernel's connections are listed. It is safe for concurrent use.
type flowCache struct {
	mu     sync.Mutex
	until  time.Time
	counts map[ipvs.Flow]uint32
	err    error
}

// list is ipvs.Kernel.Flows. The result must not be changed.
func (c *flowCache) list(ctx context.Context, k ipvs.Kernel) (map[ipvs.Flow]uint32, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if began := time.Now(); began.After(c.until) {
		ctx, cancel := context.WithTimeout(ctx, flowsTimeout)
		defer cancel()
		c.counts, c.err = k.Flows(ctx)
		c.until = time.Now().Add(flowsCostFactor * time.Since(began))
	}
	return c.counts, c.err
}
