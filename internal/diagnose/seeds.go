package diagnose

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// withOneSeedAlarm keeps only the worst alarm about seeds, and prefers a current one to a logged one.
// All nodes usually have the same list, but their errors differ in detail.
func withOneSeedAlarm(all []status.Alarm) []status.Alarm {
	isAboutSeed := func(a status.Alarm) bool { return a.Kind == status.OfSeed }
	seeds := slices.DeleteFunc(slices.Clone(all), func(a status.Alarm) bool { return !isAboutSeed(a) })
	if len(seeds) <= 1 {
		return all
	}
	worst := slices.MinFunc(seeds, func(a, b status.Alarm) int {
		return cmp.Or(b.Severity.Code()-a.Severity.Code(), a.At.Compare(b.At))
	})
	return append(slices.DeleteFunc(all, isAboutSeed), worst)
}
