package versions

import (
	"slices"
	"testing"
)

// pushing returns a head after further successful pushes, one for each letter of hashes.
func pushing(h Head, hashes string) Head {
	for _, hash := range hashes {
		h.Begin(Entry{Version: h.Last + 1, Hash: string(hash)}, Push{ID: string(hash), Version: h.Last + 1})
		h.End(Kept, "")
	}
	return h
}

func TestMerge(t *testing.T) {
	type outcome struct{ kept, conflict, active uint64 }
	for name, c := range map[string]struct {
		cluster, branch string
		want            outcome
	}{
		"only the branch has changed":      {"", "bc", outcome{3, 0, 3}},
		"only the cluster has changed":     {"b", "", outcome{2, 0, 1}},
		"the branch has rolled back":       {"", "ba", outcome{3, 0, 3}},
		"both have the same change":        {"b", "b", outcome{2, 0, 2}},
		"the branch builds on the cluster": {"b", "bc", outcome{4, 0, 4}},
		"the cluster builds on the branch": {"bc", "b", outcome{3, 0, 2}},
		"both have other changes":          {"b", "cd", outcome{2, 4, 4}},
	} {
		common := pushing(Head{}, "a")
		h, branch := pushing(common, c.cluster), pushing(common, c.branch)
		for attempt := range 2 {
			merged := h.Merge(&branch, Base{Kept: 1, Last: 1}, "lb2")
			if got := (outcome{h.Kept, h.Conflict, merged.Active}); got != c.want {
				t.Errorf("%s, attempt %d: got %+v, want %+v", name, attempt, got, c.want)
			}
			if keepsItsOwn := slices.Equal(h.Without, []string{"lb2"}); keepsItsOwn != (c.want.conflict != 0) {
				t.Errorf("%s: the nodes %q keep their version", name, h.Without)
			}
			if attempt > 0 && merged.Changed {
				t.Errorf("%s: got a change from a repeated merge, want none", name)
			}
		}
	}
}

func TestPushIsNotMistakenForAnotherWithItsNumber(t *testing.T) {
	h, branch := pushing(Head{}, "ab"), pushing(Head{}, "ac")
	if e, found := h.EntryOfPush("c", 2); found {
		t.Errorf("before the merge: got %+v, want no entry", e)
	}
	h.Merge(&branch, Base{Kept: 1, Last: 1}, "lb2")
	if e, _ := h.EntryOfPush("c", 2); e.Version != 3 {
		t.Errorf("after the merge: got version %d, want 3", e.Version)
	}
}

func TestMergeEndsTheClustersPush(t *testing.T) {
	for name, c := range map[string]struct {
		branch, abandoned string
		isEnded           bool
	}{
		"the branch has rolled it back":  {"", "p", true},
		"the branch has another version": {"c", "", true},
		"it began after the branch":      {"", "", false},
	} {
		common := pushing(Head{}, "a")
		h, branch := common, pushing(common, c.branch)
		h.Begin(Entry{Version: 2, Hash: "b"}, Push{ID: "p", Version: 2})
		merged := h.Merge(&branch, Base{Kept: 1, Last: 1, Abandoned: c.abandoned}, "lb2")
		if e, _ := h.Entry(2); (e.Outcome == Undone) != c.isEnded || merged.Changed != c.isEnded {
			t.Errorf("%s: got the outcome %q and %+v", name, e.Outcome, merged)
		}
	}
}

func TestPushEndsAConflict(t *testing.T) {
	h, branch := pushing(Head{}, "ab"), pushing(Head{}, "ac")
	h.Merge(&branch, Base{Kept: 1, Last: 1}, "lb2")
	h = pushing(h, "d")
	if h.Conflict != 0 || len(h.Without) > 0 {
		t.Errorf("got the conflict %d on %q, want none", h.Conflict, h.Without)
	}
}

func TestFullHistoryKeepsBothVersionsOfAConflict(t *testing.T) {
	h, branch := pushing(Head{}, "ab"), pushing(Head{}, "ac")
	h.Merge(&branch, Base{Kept: 1, Last: 1}, "lb2")
	for range remember {
		h.Begin(Entry{Version: h.Last + 1}, Push{Version: h.Last + 1})
		h.End(Undone, "it failed")
	}
	for _, version := range []uint64{h.Kept, h.Conflict} {
		if _, ok := h.Entry(version); !ok {
			t.Errorf("version %d has left the history", version)
		}
	}
}
