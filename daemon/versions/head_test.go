package versions

import "testing"

// Snapshots of the log stay readable, however large the configurations are.
func TestHistoryOfLargeTextsIsShorter(t *testing.T) {
	const largest = MaxText / PieceSize
	var h Head
	for n := uint64(1); n <= 40; n++ {
		h.Begin(Entry{Version: n, Pieces: largest}, Push{Version: n})
		if n == 1 {
			h.End(Kept, "")
		}
	}
	if _, there := h.Entry(1); !there || h.History[len(h.History)-1].Version != 40 || len(h.History) != 8 {
		t.Errorf("%d versions are left, including the active one: %v", len(h.History), there)
	}
}

func TestWhyUndone(t *testing.T) {
	t.Parallel()
	ended := []Entry{{Version: 1, Push: "a", Outcome: Undone, Why: "a check failed"}, {Version: 2, Push: "b", Outcome: Kept}}
	for _, x := range []struct {
		name    string
		running *Push
		id      string
		version uint64
		want    string // empty if it is no rollback
	}{
		{"being rolled back", &Push{ID: "c", State: Undoing, Why: "aborted"}, "c", 3, "aborted"},
		{"still on trial", &Push{ID: "c", State: Trying}, "c", 3, ""},
		{"rolled back earlier", &Push{ID: "c", State: Trying}, "a", 1, "a check failed"},
		{"kept, and its successor is rolled back", &Push{ID: "c", State: Undoing, Why: "aborted"}, "b", 2, ""},
		{"not in the history", nil, "z", 9, ""},
	} {
		h := Head{Push: x.running, History: ended}
		if got, isUndone := h.WhyUndone(x.id, x.version); got != x.want || isUndone != (x.want != "") {
			t.Errorf("%s: got %q, %v, want %q", x.name, got, isUndone, x.want)
		}
	}
}
