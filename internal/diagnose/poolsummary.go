package diagnose

import (
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
)

// summarisePool decides which instances of a pool need a line of their own. A problem that a node has
// with all of them, such as a failed check, is shown once, next to the node's load.
func summarisePool(s *status.Status, pool *status.Pool) {
	troubles := map[*status.Instance]map[string]string{} // by instance and node
	type nodeTrouble struct{ node, trouble string }
	counts := map[nodeTrouble]int{}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Pool == nil || i.Pool.Name != pool.Name {
			continue
		}
		troubles[i] = map[string]string{}
		for _, p := range i.Places(s) {
			if trouble := peerTrouble(&p); p.Live && trouble != "" { // an unreachable node has its own alarm
				troubles[i][p.Node] = trouble
				counts[nodeTrouble{p.Node, trouble}]++
			}
		}
	}
	shared := map[string]string{} // by node
	for x, count := range counts {
		if count == len(troubles) {
			shared[x.node] = x.trouble
		}
	}
	for n := range pool.Nodes {
		pool.Nodes[n].Trouble = shared[pool.Nodes[n].Node]
	}
	for i, own := range troubles {
		i.Pool.Summarised = len(own) == len(shared) && isSafelyHeld(i)
	}
}

// peerTrouble names what keeps a node from being a healthy holder or backup, or returns "".
func peerTrouble(p *status.Peer) string {
	if !p.IsMaster() && !p.IsBackup() {
		return p.State
	}
	var notes []string
	if p.Verdict != "" {
		notes = append(notes, veto.InWords(p.Verdict))
	}
	for _, t := range p.Terms {
		if !t.IsLevel() && t.Amount != 0 {
			notes = append(notes, t.Label())
		}
	}
	return strings.Join(notes, ", ")
}

// isSafelyHeld reports whether exactly one known node holds the instance, beyond doubt.
func isSafelyHeld(i *status.Instance) bool {
	inDoubt := i.Doubt != "" || i.Verified != nil && i.Verified.Doubt != "" || len(i.Strangers) > 0
	return i.Held == status.ByOne && i.Owner != "" && !inDoubt
}
