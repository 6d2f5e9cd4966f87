package diagnose

import "github.com/keepmesh/keepmesh/daemon/status"

// collectStalls gathers the nodes' longest stalls and resulting failover times, in local time.
func collectStalls(s *status.Status, in *Input) {
	s.Standstills, s.Paces = []status.Standstill{}, []status.Pace{}
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		if x := n.Standstill; n.Live && x != nil {
			s.Standstills = append(s.Standstills, status.Standstill{Node: n.Name, At: localTime(&n, x.At, in.Now), MS: x.MS})
		}
		if n.Live && n.Pace != nil {
			p := *n.Pace
			p.Node = n.Name
			if p.Cause != nil {
				p.Cause = &status.Standstill{At: localTime(&n, p.Cause.At, in.Now), MS: p.Cause.MS}
			}
			s.Paces = append(s.Paces, p)
		}
	}
}
