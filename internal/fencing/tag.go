package fencing

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/internal/fencing/wire"
)

// findByTag returns the local instance that a tag names. Among several on different interfaces it
// picks the one with the most addresses in common, and none in case of a tie.
func (table *instanceTable) findByTag(t *wire.Tag) (best *instance, relation wire.Relation) {
	maxCommon, tie := 0, false
	for _, in := range table.byVRID[vridKey{t.Family, t.VRID}] {
		switch r, common := in.tag.Compare(t); {
		case r > relation || (r == relation && common > maxCommon):
			best, relation, maxCommon = in, r, common
			tie = false
		case r == relation && common == maxCommon:
			tie = r != wire.Differs
		}
	}
	if tie {
		return nil, wire.Other
	}
	return best, relation
}

func makeTag(in *instance) wire.Tag {
	return wire.NewTag(in.family(), in.Config.Key.VRID, in.settings.VIPs).Marked(in.mark)
}

// markTwins sets the tags of all instances. Twins have the same VRID and first address on different
// LANs, such as the gateway fe80::1. Their names become a part of their tags, to tell them apart.
func markTwins(instances []*instance) {
	type router struct {
		vridKey
		address netip.Addr
	}
	first := make(map[router]*instance, len(instances))
	for _, in := range instances {
		in.mark = ""
		if len(in.settings.VIPs) == 0 {
			continue
		}
		key := router{vridKey{in.family(), in.Config.Key.VRID}, in.settings.VIPs[0]}
		if twin := first[key]; twin != nil {
			twin.mark, in.mark = twin.Config.Name, in.Config.Name
		} else {
			first[key] = in
		}
	}
	for _, in := range instances {
		in.tag = makeTag(in)
	}
}
