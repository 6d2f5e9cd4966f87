package sim

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Reserve bars all nodes from the instances with some addresses, except for the holder that each address
// maps to. The returned function ends that.
func (c *Cluster) Reserve(holders map[netip.Addr]string) (end func()) {
	adjust := func(override func(p *process, instance string) vrrp.Adjusted) {
		for _, n := range c.nodes {
			n.do(func(p *process) {
				isForAnother := func(a netif.Address) bool {
					holder, isReserved := holders[a.Prefix.Addr()]
					return isReserved && holder != p.Name
				}
				for k, id := range p.ids {
					if slices.ContainsFunc(p.VRRP.Instances[k].Addresses(), isForAnother) {
						event := override(p, p.VRRP.Router.Instances[k].Name)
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
