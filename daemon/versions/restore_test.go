package versions

import (
	"slices"
	"testing"
)

func TestRestore(t *testing.T) {
	type outcome struct{ kept, conflict, active uint64 }
	for name, c := range map[string]struct {
		cluster, backup string
		want            outcome
	}{
		"it builds on the active version": {"a", "abc", outcome{3, 0, 3}},
		"the cluster is new":              {"", "ab", outcome{2, 0, 2}},
		"it is active":                    {"a", "aba", outcome{1, 0, 1}},
		"the cluster has replaced it":     {"abc", "ab", outcome{3, 0, 2}},
		"it is a rollback":                {"ab", "aba", outcome{3, 0, 3}},
		"the cluster has another change":  {"ac", "ab", outcome{2, 3, 3}},
		"the cluster has rolled back":     {"aca", "abde", outcome{3, 4, 4}},
	} {
		h, backup := pushing(Head{}, c.cluster), pushing(Head{}, c.backup)
		e, _ := backup.Entry(backup.Kept)
		earlier := map[uint64]string{}
		for _, x := range backup.History[:len(backup.History)-1] {
			earlier[x.Version] = x.Hash
		}
		for attempt := range 2 {
			merged := h.Restore(e, earlier, "lb2")
			if got := (outcome{h.Kept, h.Conflict, merged.Active}); got != c.want || (attempt > 0 && merged.Changed) {
				t.Errorf("%s, attempt %d: got %+v and %+v, want %+v", name, attempt, got, merged, c.want)
			}
			if keepsItsOwn := slices.Equal(h.Without, []string{"lb2"}); keepsItsOwn != (c.want.conflict != 0) {
				t.Errorf("%s: the nodes %q keep their version", name, h.Without)
			}
		}
	}
}
