package cluster

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// An IPv6 instance sends from a link-local address, while unicast_peer usually lists global ones. Each node
// gossips its own, or the others would take them for routers outside the cluster.

// unicastAddressesKey is the gossip value with those addresses, of 16 bytes each.
const unicastAddressesKey = "unicast-addresses"

// ownUnicastAddresses returns the global IPv6 addresses by which unicast_peer lists this node. If its own
// list omits it, they are all those of the instance's interface.
func ownUnicastAddresses(s *ipc.Snapshot) (all []netip.Addr) {
	for i := range xslices.Refs(s.Instances) {
		if i.Family != 6 || len(i.Unicast) == 0 {
			continue
		}
		var own, listed []netip.Addr
		link := lan.Link(s, i.Interface)
		for _, p := range link.Prefixes() {
			if a := p.Addr(); a.Is6() && a.IsGlobalUnicast() {
				own = append(own, a)
			}
		}
		for _, text := range i.Unicast {
			if a, err := netip.ParseAddr(text); err == nil && slices.Contains(own, a) {
				listed = append(listed, a)
			}
		}
		if len(listed) == 0 {
			listed = own
		}
		all = append(all, listed...)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(all), func(a netip.Addr) bool { return lan.IsFloating(s, a) })
}

// publishUnicastAddresses gossips as many of them as fit a value.
func (m *Member) publishUnicastAddresses(s *ipc.Snapshot) {
	own := ownUnicastAddresses(s)
	var value []byte
	for _, a := range own[:min(len(own), mesh.MaxValueSize/net.IPv6len)] {
		value = append(value, a.AsSlice()...)
	}
	if bytes.Equal(value, m.sentUnicast) {
		return
	}
	m.sentUnicast = value
	if err := m.mesh.PublishValue(unicastAddressesKey, value); err != nil {
		m.log.Warn("cannot publish this node's addresses in unicast_peer", "err", err)
	}
}

// UnicastAddresses returns the global IPv6 addresses by which unicast_peer lists the members, including
// those that are down.
func (m *Member) UnicastAddresses() (all []netip.Addr) {
	for _, value := range m.mesh.Values(unicastAddressesKey) {
		for chunk := range slices.Chunk(value, net.IPv6len) {
			if a, ok := netip.AddrFromSlice(chunk); ok {
				all = append(all, a)
			}
		}
	}
	return all
}
