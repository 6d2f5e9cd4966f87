package track

import (
	"slices"
	"testing"
)

func TestFailedRunOfAPassingScriptIsReported(t *testing.T) {
	var got []bool
	tracker := &Tracker{outbox: &outbox{events: map[string]func(){}}, defers: neverDefer, failing: func(_ string, on bool) { got = append(got, on) }}
	s := &tracked{machine: NewScript(1, 3, false)}
	tracker.countLocked(s, outcome{ok: true})
	for _, ok := range []bool{true, false, false, true, true} {
		tracker.recordLocked(s, outcome{ok: ok, text: s.last})
		if event := tracker.take(); event != nil {
			event()
		}
	}
	if want := []bool{true, false}; !slices.Equal(got, want) {
		t.Errorf("got the reports %v, want %v", got, want)
	}
}
