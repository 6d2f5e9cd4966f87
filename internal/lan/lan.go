package lan

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// ErrSilent is returned when no other host has replied in time.
var ErrSilent = errors.New("no other host has answered for the address on the LAN")

// Outside returns a copy of an instance whose Interface is the one below its virtual interface.
// Probes must leave from there, because all holders share the virtual MAC address.
func Outside(snap *ipc.Snapshot, i *ipc.InstanceStatus) *ipc.InstanceStatus {
	out := *i
	if source := i.SourceAddr(); source.IsValid() {
		out.Interface = Carrier(snap, i, source)
	}
	return &out
}

// Carrier returns the interface that has the source address of an instance's adverts. VLANs and
// virtual interfaces share a link-local address, so the configured interface goes first.
func Carrier(snap *ipc.Snapshot, i *ipc.InstanceStatus, source netip.Addr) string {
	has := func(l ipc.LinkStatus) bool {
		return slices.ContainsFunc(l.Prefixes(), func(p netip.Prefix) bool { return p.Addr() == source.WithZone("") })
	}
	for _, dev := range []string{i.Base, i.Interface} {
		if has(Link(snap, dev)) {
			return dev
		}
	}
	if at := slices.IndexFunc(snap.Links, has); at >= 0 {
		return snap.Links[at].Name
	}
	return i.Interface
}
