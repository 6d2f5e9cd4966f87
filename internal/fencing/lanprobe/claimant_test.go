package lanprobe

import (
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
)

// remainsFor polls a claimant, and reports whether each poll has said that it may remain.
func (r *rig) remainsFor(polls int, c *Claimant) bool {
	for range polls {
		if !r.PollClaimant(r.now, r.in, c) {
			return false
		}
		r.run(ClaimantPoll)
	}
	return true
}

func TestClaimantIsProbedUntilItHasGone(t *testing.T) {
	r, c := newRig(), &Claimant{Address: vip, MAC: otherMAC}
	r.hosts[vip] = otherMAC
	if !r.remainsFor(200, c) || !c.HasReplied || len(r.sent) != 100 {
		t.Fatalf("got %+v after %d probes, want a claimant that replies to one probe in each window", c, len(r.sent))
	}
	delete(r.hosts, vip)
	r.remainsFor(1, c)
	r.hosts[vip] = otherMAC
	if !r.remainsFor(10, c) {
		t.Fatal("one lost probe has ended the conflict")
	}
	r.hosts[vip] = memberMAC // such as a router with proxy ARP
	if r.remainsFor(5, c) {
		t.Error("the claimant remains although only another host replies")
	}
}

func TestClaimantIsNotProbedIfProbesAreOff(t *testing.T) {
	r := newRig()
	r.in.Mode = veto.ProbeOff
	if r.remainsFor(1, &Claimant{Address: vip, MAC: otherMAC}) || len(r.sent) > 0 {
		t.Errorf("the claimant is awaited after %d probes", len(r.sent))
	}
}
