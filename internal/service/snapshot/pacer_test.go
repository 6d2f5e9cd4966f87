package snapshot

import (
	"slices"
	"testing"
	"time"
)

func TestPacerMergesChangesAndLosesNone(t *testing.T) {
	const ms = time.Millisecond
	start := time.Now()
	var p Pacer
	var requests []time.Duration
	for _, at := range []time.Duration{0, ms, 2 * ms, 249 * ms, 251 * ms, 2000 * ms} {
		if wait, ok := p.Schedule(start.Add(at), 250); ok {
			requests = append(requests, at+wait)
		}
	}
	if want := []time.Duration{0, 250 * ms, 500 * ms, 2000 * ms}; !slices.Equal(requests, want) {
		t.Errorf("requests at %v, want %v", requests, want)
	}
}
