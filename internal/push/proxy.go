package push

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	// proxySamples is the number of unused addresses for which a host must reply to count as a proxy.
	proxySamples = 6
	// maxProxyProbes also allows for samples that other hosts turn out to have.
	maxProxyProbes = 10
)

// isProxy reports whether a host replies for unused addresses all over the subnet, as a router with
// proxy ARP or a cloud network does. A host with a block of addresses is silent outside that block.
func (d *duplicateDetector) isProxy(ctx context.Context, x *usageProbe, mac netif.MAC) bool {
	snap := d.last()
	used := gossipedAddresses(d.view())
	maps.Copy(used, localAddresses(&snap))
	for a := range ownAddresses(d.view()) {
		used[a] = true
	}
	used[x.Prefix.Addr()] = true
	free := slices.DeleteFunc(hostsOf(subnetOf(&snap, &x.newAddress)), func(a netip.Addr) bool { return used[a] })
	replies := 0
	for probes := 0; probes < maxProxyProbes && replies < proxySamples && len(free) > 0; probes++ {
		// The samples alternate between the halves, from the ends to the middle.
		at := replies / 2 * len(free) / (proxySamples - 1)
		if probes%2 == 1 {
			at = len(free) - 1 - at
		}
		request := x.request
		request.Addr = free[at]
		free = slices.Delete(free, at, at+1)
		result, err := d.probeUsage(ctx, request)
		if err == nil && !result.Replied() {
			result, err = d.probeUsage(ctx, request) // a packet may be lost
		}
		if err != nil || !result.Replied() {
			return false
		}
		replies += phrase.Bit(result.MACs[mac] > 0)
	}
	return replies > 0 && (replies >= proxySamples/2 || len(free) == 0)
}

// hostsOf lists the host addresses of a subnet in order. Of a large one, it takes the 4,096 around its address.
func hostsOf(subnet netip.Prefix) (hosts []netip.Addr) {
	subnet = netip.PrefixFrom(subnet.Addr(), max(subnet.Bits(), subnet.Addr().BitLen()-12)).Masked()
	for a := subnet.Addr().Next(); subnet.Contains(a.Next()); a = a.Next() {
		hosts = append(hosts, a)
	}
	return hosts
}

// subnetOf returns a new address with the prefix length of its subnet. For an address outside the
// subnets of its interface, that is the 256 addresses around it.
func subnetOf(snap *ipc.Snapshot, a *newAddress) netip.Prefix {
	address := a.Prefix.Addr()
	dev := lan.Link(snap, a.Dev)
	for _, p := range dev.Prefixes() {
		if p.Contains(address) {
			return netip.PrefixFrom(address, p.Bits())
		}
	}
	return netip.PrefixFrom(address, address.BitLen()-8)
}
