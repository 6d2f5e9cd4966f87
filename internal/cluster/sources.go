package cluster

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// A node may advertise from a temporary address while the cluster is down, as before its DHCP lease. The
// others cannot tell it from a router outside the cluster, which they would allow for during a whole day.
// So each node gossips the source addresses that it has given up.

// previousSourcesKey is the gossip value with those addresses.
const previousSourcesKey = "previous-sources"

const maxPreviousSources = 8

// sourceHistory has the source addresses of this node's adverts.
type sourceHistory struct {
	current  map[netip.Addr]bool
	previous []netip.Addr // oldest first
}

// update takes the instances of a snapshot.
func (h *sourceHistory) update(instances []ipc.InstanceStatus) {
	current := map[netip.Addr]bool{}
	for i := range xslices.Refs(instances) {
		if source := i.SourceAddr().WithZone(""); source.IsValid() {
			current[source] = true
		}
	}
	h.previous = slices.AppendSeq(h.previous, maps.Keys(h.current))
	h.previous = slices.DeleteFunc(h.previous, func(a netip.Addr) bool { return current[a] })
	h.previous = h.previous[max(len(h.previous)-maxPreviousSources, 0):]
	h.current = current
}

// NoteSources records the source addresses of a snapshot, also while the mesh is off. Only the loop may call it.
func (mgr *Manager) NoteSources(s *ipc.Snapshot) {
	mgr.sources.update(s.Instances)
	m := mgr.Member()
	if m == nil || slices.Equal(m.sentSources, mgr.sources.previous) {
		return
	}
	m.sentSources = slices.Clone(mgr.sources.previous)
	value, _ := json.Marshal(m.sentSources) // addresses cannot fail
	if err := m.mesh.PublishValue(previousSourcesKey, value); err != nil {
		m.log.Warn("cannot publish this node's previous source addresses", "err", err)
	}
}

// previousSources returns the source addresses that the other members have given up, sorted.
func (m *Member) previousSources() (all []netip.Addr) {
	for uuid, value := range m.mesh.Values(previousSourcesKey) {
		var list []netip.Addr
		if uuid != m.id.UUID() && json.Unmarshal(value, &list) == nil {
			all = append(all, list...)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
