package events

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestLateReportOfASilenceGoesBackToItsTime(t *testing.T) {
	var s Sorter
	var got []Event
	const count = capacity + 10
	for n := range int64(count) {
		got = append(got, s.Add(Event{At: time.Unix(n, 0)})...)
	}
	got = append(got, s.Add(Event{At: time.Unix(count-5, 1), Reason: reasoncode.AddressesSilenced})...)
	got = append(got, s.Flush()...)
	if len(got) != count+1 || !slices.IsSortedFunc(got, func(a, b Event) int { return a.At.Compare(b.At) }) {
		t.Errorf("got %d events, which end with %v", len(got), got[len(got)-2:])
	}
}
