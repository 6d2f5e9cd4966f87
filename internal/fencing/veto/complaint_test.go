package veto

import (
	"testing"
	"time"
)

// Instances take turns to probe, so some rounds have no evidence. A holder shuts if a majority
// complains twice within three intervals, which such rounds must not cause.
func TestRoundsWithoutEvidenceDoNotRepeatAComplaint(t *testing.T) {
	r := newRig(t)
	r.holds(lb1)
	r.meshFrom = []NodeID{lb1}
	r.declines = true
	results := []*ProbeResult{{}, {Usable: true, VIP: true}}
	for round := range 20 {
		r.probe = results[round%2]
		r.run(start.Add(time.Duration(round+1) * interv))
	}
	var times []time.Duration
	for _, l := range r.log {
		if _, isComplaint := l.a.(*SendUnheard); isComplaint {
			times = append(times, l.at.Sub(start))
		}
	}
	if len(times) < 2 {
		t.Fatalf("got complaints at %v, want that the holder keeps testing its LAN", times)
	}
	for n := 1; n < len(times); n++ {
		if times[n]-times[n-1] <= 3*interv {
			t.Fatalf("got complaints at %v, want more than three intervals between them", times)
		}
	}
}
