package lanmon

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
)

// holderState says who holds an instance, as this node sees it.
type holderState struct {
	here    bool       // this node holds it
	onLAN   bool       // the holder's adverts arrive on this LAN
	vetoed  bool       // they do not, so the vrrp process is probing the address
	settled bool       // this node's own state has not just changed
	holder  netip.Addr // source of the holder's adverts; zero if it is unknown or this node
	virtual netif.MAC  // the virtual router's MAC address
}

func holdersIn(snap *ipc.Snapshot) map[string]holderState {
	out := make(map[string]holderState, len(snap.Instances))
	for i := range xslices.Refs(snap.Instances) {
		out[i.Name] = holderStateOf(i)
	}
	return out
}

func holderStateOf(i *ipc.InstanceStatus) holderState {
	h := holderState{here: i.IsMaster(), virtual: netif.MAC(lan.VirtualMAC(i)), settled: time.Since(i.Since) >= moveTime}
	if !h.here {
		h.holder = heardHolder(i)
		h.onLAN = !i.Routed && slices.ContainsFunc(i.Heard, func(x ipc.Heard) bool {
			return x.Wire == ipc.WireLAN && x.Source == h.holder.String() && x.AgeMS <= max(i.DownMS, i.AdvertMS)
		})
		h.vetoed = h.holder.IsValid() && !h.onLAN && i.Verdict != ""
	}
	return h
}

// heardHolder returns the sender of the last advert, or zero if it has resigned or timed out.
func heardHolder(i *ipc.InstanceStatus) netip.Addr {
	if len(i.Heard) == 0 {
		return netip.Addr{}
	}
	last := slices.MinFunc(i.Heard, func(a, b ipc.Heard) int { return cmp.Compare(a.AgeMS, b.AgeMS) })
	if last.Priority == 0 || last.AgeMS > max(i.DownMS, i.AdvertMS) {
		return netip.Addr{}
	}
	a := last.SourceAddr()
	return a.WithZone("")
}
