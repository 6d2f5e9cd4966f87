package veto

import (
	"testing"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Other instances have used up the probes, so the LAN test before the preemption is impossible.
func TestIsolatedNodeDoesNotPreemptWithoutAProbe(t *testing.T) {
	r := newRig(t)
	r.holds(lb1)
	r.probe, r.lan, r.meshFrom = &ProbeResult{Usable: true}, TestImpossible, []NodeID{lb1}
	r.run(start.Add(10 * interv))
	r.wantVerdict(Isolated)
	r.meshFrom, r.preempt = nil, true
	for range 10 {
		r.advert(vrrp.Mesh, lb1, 50)
		r.run(r.now.Add(interv))
	}
	r.wantBackup()
}
