package diagnose

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// peers returns the senders that an instance has heard, except those of another cluster.
func peers(i *ipc.InstanceStatus) []ipc.Heard {
	isForeign := func(h ipc.Heard) bool { return h.Foreign }
	if !slices.ContainsFunc(i.Heard, isForeign) {
		return i.Heard
	}
	return slices.DeleteFunc(slices.Clone(i.Heard), isForeign)
}

// foreignRouters returns the routers outside the mesh: those that some node has heard, and the
// unicast peers that none has.
func (r *router) foreignRouters(in *Input) (heard []status.Router, silent []string) {
	heard = []status.Router{}
	for _, v := range r.views {
		late := time.Duration(0) // age of the report
		if !v.node.Clock.IsZero() {
			late = max(v.node.Clock.Sub(v.node.AsOf), 0)
		}
		for _, h := range peers(v.inst) {
			// A resignation has no priority of its own.
			x := status.Router{Address: h.Source, Priority: max(h.Priority, h.Usual), HeardMS: h.AgeMS + late.Milliseconds()}
			if h.Wire != ipc.WireLAN || x.Priority == 0 || r.sender(h) != nil || v.onMesh(h) {
				continue
			}
			at := slices.IndexFunc(heard, func(o status.Router) bool { return o.Address == x.Address })
			switch {
			case at < 0:
				heard = append(heard, x)
			case x.HeardMS < heard[at].HeardMS:
				heard[at] = x
			}
		}
	}
	for _, v := range r.views {
		for _, text := range v.inst.Unicast {
			a, _ := netip.ParseAddr(text)
			if !in.addresses()[a] && !slices.Contains(silent, text) && !slices.ContainsFunc(heard, func(o status.Router) bool { return o.Address == text }) {
				silent = append(silent, text)
			}
		}
	}
	return heard, silent
}

// onMesh reports whether an advert also came on the peer link, so that its sender is a former
// member.
func (v *view) onMesh(h ipc.Heard) bool {
	return slices.ContainsFunc(v.inst.Heard, func(k ipc.Heard) bool {
		return k.Wire == ipc.WireMesh && k.Source == h.Source && k.AgeMS < h.AgeMS+2*max(v.inst.AdvertMS, v.inst.LearntMS)
	})
}

// ownAddresses returns all known addresses of the members.
func (in *Input) ownAddresses() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	note := func(texts ...string) {
		for _, text := range texts { // "10.0.0.1", "10.0.0.1/24" or "10.0.0.1:7946"
			text, _, _ = strings.Cut(text, "/")
			if p, err := netip.ParseAddrPort(text); err == nil {
				out[p.Addr()] = true
			} else if a, err := netip.ParseAddr(text); err == nil {
				out[a] = true
			}
		}
	}
	for _, a := range in.UnicastAddrs {
		out[a] = true
	}
	for _, m := range in.Members {
		note(m.Addr)
		note(m.Wire...)
	}
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		for _, i := range n.Instances {
			note(i.Source)
		}
		for _, list := range n.Networks {
			note(list...)
		}
	}
	return out
}
