package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func probes(in *Input) (out []status.Probe) {
	for _, x := range append([]status.Node{in.Self}, in.Others...) {
		if !isTrusted(&x) {
			continue
		}
		for _, p := range x.Probes {
			at := slices.IndexFunc(out, func(o status.Probe) bool { return o.Listen == p.Listen })
			if at < 0 {
				at, out = len(out), append(out, status.Probe{Listen: p.Listen, Open: []string{}, Closed: []string{}})
			}
			if p.Open {
				out[at].Open = append(out[at].Open, x.Name)
			} else {
				out[at].Closed = append(out[at].Closed, x.Name)
			}
		}
	}
	return out
}
