package cluster

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// alternativeBind returns this host's address beside the virtual addresses of an instance that sends its adverts
// from bind, on another interface. It returns "" if there is none.
func alternativeBind(snap *ipc.Snapshot, bind netip.Addr) string {
	isVirtual := map[netip.Addr]bool{}
	devs := map[string]bool{}
	for i := range xslices.Refs(snap.Instances) {
		for vip, dev := range i.Addresses {
			isVirtual[bareAddress(vip)] = true
			devs[dev] = devs[dev] || i.Source == bind.String()
		}
	}
	isBind := func(p netip.Prefix) bool { return p.Addr() == bind }
	isUsable := func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() && !isVirtual[p.Addr()] }
	for l := range xslices.Refs(snap.Links) {
		prefixes := l.Prefixes()
		if at := slices.IndexFunc(prefixes, isUsable); at >= 0 && devs[l.Name] && !slices.ContainsFunc(prefixes, isBind) {
			return prefixes[at].Addr().String()
		}
	}
	return ""
}
