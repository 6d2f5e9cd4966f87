package translate

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/checks/probe"
)

// A check has two IDs. The local one covers bindto and bind_if, so a reload that changes them restarts the
// check, as in keepalived. The shared one does not, because each node has its own addresses and interfaces.

// routeSpan is the part of a print that says how a check leaves this host.
type routeSpan struct {
	start, end int // in the print
	via        probe.Via
}

// sharedID returns the shared ID of a check. route is nil if the check makes no connection.
func (b *balancer) sharedID(localID string, hash print, route *routeSpan) string {
	if route == nil {
		return localID
	}
	shared := slices.Clone(hash[:route.start])
	shared.via(probe.Via{Source: netip.AddrPortFrom(netip.Addr{}, route.via.Source.Port()), Mark: route.via.Mark})
	shared = append(shared, hash[route.end:]...)
	if id := numbered(b.sharedPrints, shared.sum()); id != localID {
		return id
	}
	return localID // the same text, without a second copy
}
