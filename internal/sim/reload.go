package sim

import (
	"fmt"

	"github.com/keepmesh/keepmesh/internal/fencing/gatedeadline"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// reload applies the latest configuration in the same order as the vrrp process: it removes what
// instances lose, changes the Router, and then adds what holders have gained.
func (p *process) reload() {
	if p.latest == nil {
		return
	}
	p.latestText()
	set := &p.VRRP
	next, err := p.speaker.Prepare(set.Router, p.packets())
	if err != nil {
		p.cluster.failed = fmt.Errorf("the reload of %s: %w", p.Name, err)
		return
	}
	links, known := p.interfaces()
	p.speaker.SetLinks(links)
	for _, l := range known {
		if p.picture.Link(l.Name) == nil {
			p.picture.See(netif.LinkChanged{Link: l})
		}
	}
	owners := p.assign(next)
	var gained []plan.ID
	for _, o := range owners {
		if p.holders[o.ID].Holding {
			gained = append(gained, o.ID)
		}
	}
	p.apply(p.picture.Configure(owners...))
	if p.gate != nil {
		before := p.gate
		p.gate = newGate(p)
		copy(p.gate.until, before.until)
		for _, id := range next.Added {
			p.gate.until[id+1] = gatedeadline.Open
		}
		p.keeper.Deadlines = p.gate
	}
	early := len(next.Removed) == 0
	if early {
		p.gain(gained)
	}
	p.speaker.Commit(next)
	var removed []plan.ID
	for _, id := range next.Removed {
		removed = append(removed, plan.ID(id))
	}
	p.picture.Forget(removed...)
	if !early {
		p.gain(gained)
	}
	p.inform(next)
	p.cluster.held.changed(p.node)
}

func (p *process) gain(gained []plan.ID) {
	for _, id := range gained {
		if p.holders[id].Holding {
			p.apply(p.picture.Restore(plan.Lost, id))
		}
	}
}
