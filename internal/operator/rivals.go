package operator

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// rivals caches the gossip about other nodes, which a thousand instances may query at once.
type rivals struct {
	byVRID      map[int][]rival
	ownFailures map[string][]string // by instance
	at          clock.Time
	nodes       map[string]mesh.Node // last known state; a node that left the mesh may still be on the LAN
}

// rival is another node's instance that holds or could preempt.
type rival struct {
	*mesh.Instance
	isLive, inMaintenance bool
}

const rivalsAge = 200 * time.Millisecond // lifetime of the cache

func (r *rivals) refresh(members []mesh.Node) {
	isLive := map[string]bool{}
	for _, n := range members {
		r.nodes[n.Name] = n
		isLive[n.Name] = true
	}
	r.byVRID = map[int][]rival{}
	for _, n := range r.nodes {
		for i := range xslices.Refs(n.Digest.Instances) {
			if i.IsBackup() || i.IsMaster() {
				r.byVRID[i.VRID] = append(r.byVRID[i.VRID], rival{i, isLive[n.Name], n.Digest.Wire.Maintenance != nil})
			}
		}
	}
}

// comparison has the state of an instance on this node and on the others.
type comparison struct {
	own          override.Failures
	rivals       []override.Rival
	bestPriority int // of all other nodes, including unreachable ones
}

func (o *Operator) compare(i *ipc.InstanceStatus) (c comparison) {
	now := o.set.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.rivals.byVRID == nil || now.Since-o.rivals.at.Since > rivalsAge {
		snap, _ := o.set.Last()
		o.rivals.ownFailures, o.rivals.at = snap.Failures(), now
		o.rivals.refresh(o.host.Members())
	}
	c.own = override.FailuresOf(append(ipc.Failures(i.Terms), o.rivals.ownFailures[i.Name]...))
	for _, x := range o.rivals.byVRID[i.VRID] {
		if !host.IsSameRouter(x.Instance, i) {
			continue
		}
		c.bestPriority = max(c.bestPriority, x.Effective)
		if x.isLive {
			c.rivals = append(c.rivals, override.Rival{Priority: x.Effective, Failures: x.Failures, InMaintenance: x.inMaintenance})
		}
	}
	return c
}
