package launch

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/netif"
)

// A floating address that the image configures statically is its interface's only one until the DHCP
// lease arrives. If the daemon starts in between, the active text is parsed again afterwards.

// seeminglyOwn returns the addresses of cloud_address that the host's interfaces make this node's own.
func seeminglyOwn(c *config.Config, loaded config.Options) (found []netip.Addr) {
	for _, i := range c.Instances {
		if i.Cloud != nil && i.Cloud.Own.IsValid() && isOwnOn(loaded, i.Cloud.Own) {
			found = append(found, i.Cloud.Own)
		}
	}
	return found
}

func isOwnOn(machine config.Options, addr netip.Addr) bool {
	return slices.ContainsFunc(machine.Own(), func(a config.HostAddress) bool { return a.Addr == addr })
}

// hasAdded reports whether the run may have added an address, which the kernel does not mark before Linux
// 5.18. A virtual /32 does not hide the same address with the prefix length of its subnet.
func (h *holdings) hasAdded(a config.HostAddress) bool {
	return slices.ContainsFunc(h.Addresses, func(x netif.Address) bool {
		return x.Dev == a.Interface && x.Prefix.Addr() == a.Addr && x.Prefix.IsSingleIP() == a.IsSingle && h.put(x)
	})
}
