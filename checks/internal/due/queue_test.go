package due

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// The Queue must agree with a model: a map that is sorted after every step.
func TestQueueIsInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q Queue[int32, int64]
		want, last := map[int32]int64{}, map[int32]int64{}
		number := rapid.Int32Range(0, 30)
		t.Repeat(map[string]func(*rapid.T){
			"set": func(t *rapid.T) {
				n, at := number.Draw(t, "n"), rapid.Int64Range(-5, 20).Draw(t, "at")
				q.Set(n, at)
				want[n], last[n] = at, at
			},
			"remove": func(t *rapid.T) {
				n := number.Draw(t, "n")
				q.Remove(n)
				delete(want, n)
			},
			"": func(t *rapid.T) {
				for n := range int32(32) {
					if _, has := want[n]; has != q.Has(n) || q.At(n) != last[n] {
						t.Fatalf("%d: has %v, at %d; want %v, %d", n, q.Has(n), q.At(n), has, last[n])
					}
				}
				n, at, ok := q.First()
				if ok != (len(want) > 0) {
					t.Fatalf("first %v with %d in the queue", ok, len(want))
				}
				if !ok {
					return
				}
				first := slices.SortedFunc(maps.Keys(want), func(a, b int32) int { return cmp.Or(cmp.Compare(want[a], want[b]), cmp.Compare(a, b)) })[0]
				if n != first || at != want[first] {
					t.Fatalf("first is %d at %d, want %d at %d", n, at, first, want[first])
				}
			},
		})
	})
}
