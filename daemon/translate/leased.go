package translate

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/config"
)

// LeasedAddresses returns all virtual addresses of a configuration, and whether each needs a lease.
func LeasedAddresses(c *config.Config, mesh *config.Mesh) map[netip.Addr]bool {
	if mesh != nil && mesh.Standalone { // the mode is this node's alone, and the others still rely on leases
		fenced := *mesh
		fenced.Standalone = false
		mesh = &fenced
	}
	t := newTranslator(c, mesh, &Machine{})
	out := map[netip.Addr]bool{}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			out[a.Prefix.Addr()] = out[a.Prefix.Addr()] || t.policy(i) == config.PolicyQuorum
		}
	}
	return out
}
