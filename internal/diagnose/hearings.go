package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// hearings lists what each reachable node hears. Only holders send adverts continuously.
func hearings(in *Input, routers []*router) []status.Hearing {
	out := make([]status.Hearing, 0, len(routers))
	for _, r := range routers {
		for _, v := range r.views {
			if !isTrusted(v.node) {
				continue
			}
			for _, h := range v.inst.Heard {
				from := r.sender(h)
				name := h.Source
				if from != nil {
					name = from.node.Name
				} else if h.Wire != ipc.WireLAN {
					continue
				}
				interval := max(v.inst.AdvertMS, v.inst.LearntMS)
				out = append(out, status.Hearing{
					Node: v.node.Name, From: name, Path: phrase.Either(h.Wire == ipc.WireMesh, "mesh, ", "VRRP, ") + v.inst.Name, HeardMS: &h.AgeMS,
					Current: h.Priority > 0 && h.AgeMS <= 2*interval,
					Late:    slices.Contains(r.names, name) && h.AgeMS > 2*interval && time.Duration(h.AgeMS)*time.Millisecond < in.Now.Sub(r.since),
				})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b status.Hearing) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), strings.Compare(a.From, b.From), strings.Compare(a.Path, b.Path))
	})
	return out
}
