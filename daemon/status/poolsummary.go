package status

import (
	"strings"

	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// summarise decides which instances of a pool need a line of their own. A problem that a node has
// with all of them, such as a failed check, is shown once, next to the node's load.
func (s *Status) summarise(pool *Pool) {
	troubles := map[*Instance]map[string]string{} // by instance and node
	type nodeTrouble struct{ node, trouble string }
	counts := map[nodeTrouble]int{}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Pool == nil || i.Pool.Name != pool.Name {
			continue
		}
		troubles[i] = map[string]string{}
		for _, p := range i.Places(s) {
			if trouble := p.trouble(); p.Live && trouble != "" { // an unreachable node has its own alarm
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
		i.Pool.Summarised = len(own) == len(shared) && i.isSafelyHeld()
	}
}

// trouble names what keeps a node from being a healthy holder or backup, or returns "".
func (p *Peer) trouble() string {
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
func (i *Instance) isSafelyHeld() bool {
	inDoubt := i.Doubt != "" || i.Verified != nil && i.Verified.Doubt != "" || len(i.Strangers) > 0
	return i.Held == ByOne && i.Owner != "" && !inDoubt
}

// isSummarised reports whether the line of its pool says enough about the instance.
func (i *Instance) isSummarised() bool { return i.Pool != nil && i.Pool.Summarised }

// summarisesGroup reports whether the line of a pool says enough about a sync group.
func (s *Status) summarisesGroup(g *Group) bool {
	members := 0
	for n := range s.Instances {
		members += bit(s.Instances[n].isSummarised() && s.Instances[n].Pool.Unit == g.Name)
	}
	return g.Holder != "" && len(g.Differs) == 0 && members == len(g.Instances)
}
