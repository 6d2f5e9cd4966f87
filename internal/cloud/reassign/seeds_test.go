package reassign

import (
	"flag"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

var (
	seeds       = flag.Uint64("seeds", 0, "how many worlds to search instead of the default")
	seed        = flag.Uint64("seed", 0, "run only this seed and print its trace")
	minDuration = flag.Duration("duration", 0, "continue each search with further seeds until it has run this long")
)

// searchSeeds returns the seeds of a search: factor times seedCount, and more until -duration has passed.
func searchSeeds(t *testing.T, factor uint64) iter.Seq[uint64] {
	if *seed != 0 {
		return slices.Values([]uint64{*seed})
	}
	return func(yield func(uint64) bool) {
		deadline := time.Now().Add(*minDuration)
		var last uint64
		for last < factor*seedCount() || time.Now().Before(deadline) {
			last++
			if !yield(last) {
				return
			}
		}
		t.Logf("searched the seeds 1 to %d", last)
	}
}

// seedCount returns the value of -seeds, or else the default of the tier.
func seedCount() uint64 {
	switch {
	case *seeds != 0:
		return *seeds
	case slow.Requested():
		return 200
	}
	return 40
}
