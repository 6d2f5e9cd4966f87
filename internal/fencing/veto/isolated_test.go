package veto

import (
	"testing"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Other instances have used up the probes, so the LAN test before the preemption is impossible.
func TestIsolatedNodeDoesNotPreemptWithoutAProbe(t *testing.T) {
	r := newRig(t)
	r.holds(lb1)
	r.probe = &ProbeResult{Usable: true}
	r.lan = TestImpossible
	r.meshFrom = []NodeID{lb1}
	r.run(start.Add(10 * interv))
	r.wantVerdict(Isolated)
	r.meshFrom, r.preempt = nil, true
	for range 10 {
		r.advert(vrrp.Mesh, lb1, 50)
		r.run(r.now.Add(interv))
	}
	r.wantBackup()
}

// The holder yields to this node's weak complaint, and a lower priority with a working port takes over first.
func TestIsolatedNodeLeavesAYieldedAddressToTheNewHolder(t *testing.T) {
	r := newRig(t)
	r.holds(lb1)
	r.probe = &ProbeResult{Usable: true}
	r.lan = TestFailed
	r.meshFrom = []NodeID{lb1}
	r.run(start.Add(10 * interv))
	r.wantVerdict(Isolated)
	complaints := all[*SendUnheard](r)
	r.step(&Yield{From: lb1, Nonce: complaints[len(complaints)-1].Nonce})
	r.meshFrom, r.preempt = nil, true
	r.answers[lb1] = Answer{Kind: UnfitKind}
	r.answers[lb2] = Answer{Kind: Holding, AdvertAge: interv / 2, Priority: 50, Source: addr2, LANHeard: Never}
	for range 10 {
		r.advert(vrrp.Mesh, lb2, 50)
		r.run(r.now.Add(interv))
	}
	r.wantBackup()
}

func TestHolderThatAnswersAgainGetsTimeForItsAdvert(t *testing.T) {
	r := newRig(t)
	r.noLease = true
	r.run(start.Add(10 * interv))
	r.holds(lb1)
	r.backs(lb2, 0)
	r.run(r.now.Add(3 * interv / 2))
	if got := r.alarmTexts(); len(got) > 0 || len(all[*VerdictChanged](r)) > 0 || !r.wantVerdict(Vetoed).AwaitsAdvert {
		t.Errorf("right after the repair: %q", got)
	}
	r.run(r.now.Add(3 * interv))
	r.wantVerdict(Vetoed)
	if len(r.alarmTexts()) == 0 {
		t.Error("adverts that stay away raise no alarm")
	}
}
