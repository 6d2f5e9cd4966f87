package fencing

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestVetoHeapGivesTheEarliest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h timerHeap
		members := make([]*instance, 8)
		for n := range members {
			members[n] = &instance{heapPos: -1}
		}
		for range rapid.IntRange(1, 100).Draw(t, "steps") {
			in := rapid.SampledFrom(members).Draw(t, "member")
			h.set(in, vrrp.Instant(rapid.IntRange(0, 50).Draw(t, "at")))
			want := vrrp.Instant(0)
			for _, x := range members {
				if x.deadline != 0 && (want == 0 || x.deadline < want) {
					want = x.deadline
				}
			}
			if got := h.first(); got != want {
				t.Fatalf("first is %d, want %d", got, want)
			}
		}
	})
}
