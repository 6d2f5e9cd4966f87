package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/lan"
)

// checkOptions returns an error if an option for a new cluster contradicts the running one.
func (m *Member) checkOptions(q *client.Invite) error {
	m.manager.mu.Lock()
	file := m.manager.path
	m.manager.mu.Unlock()
	const remedy = "Leave the option out, or change %s in %s and run `keepmesh reload`"
	own := m.port.Addrs()
	switch {
	case q.Bind != "" && !slices.ContainsFunc(own, func(a netip.AddrPort) bool { return standsFor(q.Bind, a.Addr()) }):
		return fmt.Errorf("--bind %s contradicts the running cluster, in which this node has the address %s. "+remedy, q.Bind, own[0].Addr(), "`bind` and `join`", file)
	case q.Port != 0 && int(q.Port) != m.cfg.Port:
		return fmt.Errorf("--port %d contradicts the running cluster, in which this node has port %d. "+remedy, q.Port, m.cfg.Port, "`port`", file)
	case q.ClusterGiven && q.Cluster != m.cfg.ClusterName:
		return fmt.Errorf("--cluster %s contradicts the running cluster, whose `cluster_name` is %s. "+
			"Leave the option out. To form a new cluster instead, move %s away and run `keepmesh reload` first", q.Cluster, m.cfg.ClusterName, file)
	}
	return nil
}

// standsFor reports whether bind is an address of this host, its subnet or its interface.
func standsFor(bind string, own netip.Addr) bool {
	own = own.WithZone("")
	if a, err := netip.ParseAddr(bind); err == nil {
		return a.Unmap().WithZone("") == own
	}
	if subnet, err := netip.ParsePrefix(bind); err == nil {
		return subnet.Contains(own)
	}
	dev, err := net.InterfaceByName(bind)
	if err != nil {
		return false
	}
	addrs, err := dev.Addrs()
	return err == nil && slices.ContainsFunc(lan.Prefixes(addrs), func(p netip.Prefix) bool { return p.Addr() == own })
}
