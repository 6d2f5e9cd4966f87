package sim

import "github.com/keepmesh/keepmesh/vrrp"

// Reserve bars all nodes from some instances, except for the holder that each one maps to. The returned
// function ends that.
func (c *Cluster) Reserve(holders map[string]string) (end func()) {
	adjust := func(override func(p *process, instance string) vrrp.Adjusted) {
		for _, n := range c.nodes {
			n.do(func(p *process) {
				for k, id := range p.ids {
					name := p.VRRP.Router.Instances[k].Name
					if holder, isReserved := holders[name]; isReserved && holder != p.Name {
						event := override(p, name)
						event.Instance = id
						p.speaker.Inject(&event)
					}
				}
			})
		}
	}
	adjust(func(*process, string) vrrp.Adjusted { return vrrp.Adjusted{Barred: "reserved", Cause: "reserved"} })
	return func() { adjust(func(p *process, instance string) vrrp.Adjusted { return p.Overrides[instance] }) }
}
