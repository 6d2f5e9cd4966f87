package whatif

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/sim"
)

// presentVoters records the voters that the node does not reach, or reaches only through a third.
func (n *Node) presentVoters(s *status.Status) {
	n.Unreachable, n.Through = nil, map[string]string{}
	for _, v := range s.Voters {
		if slices.Contains(v.UnreachableFrom, n.Name) {
			n.Unreachable = append(n.Unreachable, v.Node)
		}
		for _, d := range v.Through {
			if d.From == n.Name {
				n.Through[v.Node] = d.Via
			}
		}
	}
}

// applyForecast takes the time of a failover from the running cluster's own prediction, if that
// knows of a delay that the simulated nodes do not have, such as a voter that has just started.
func applyForecast(step *Step, f *sim.Fault, s *status.Status) {
	if s == nil || f.Kind != sim.Dies || f.For != 0 {
		return
	}
	for n := range step.Instances {
		simulated := &step.Instances[n]
		for _, i := range s.Named(simulated.Name) {
			delayed := i.Replaced != nil && i.Replaced.Why != "" && i.Failover != nil
			hasLostHolder := slices.Contains(f.Nodes, i.Owner) && slices.Contains(simulated.Before, i.Owner)
			if delayed && hasLostHolder && simulated.NobodyMS < cmp.Or(i.Failover.AfterMS, i.Failover.WithinMS) {
				simulated.NobodyMS = i.Failover.WithinMS
			}
		}
	}
}

// needsGateway reports whether a node's failover time depends on a third host, as in a quick pair. If
// the real LAN has none, applyForecast corrects the time.
func needsGateway(n sim.Node) bool {
	for _, i := range n.VRRP.Instances {
		if !i.Leases() && timing.Speed(i.Speed).IsTimed() {
			return true
		}
	}
	return false
}
