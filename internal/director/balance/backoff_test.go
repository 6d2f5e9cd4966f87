package balance

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestComparisonsBackOffWhileRepairsDoNotStick(t *testing.T) {
	var tb table
	var seconds []int
	for _, repaired := range []bool{true, true, true, true, true, true, true, false, true} {
		seconds = append(seconds, int(tb.backOff(readPause, repaired)/time.Second))
	}
	if want := []int{5, 5, 5, 10, 20, 40, 40, 5, 5}; !slices.Equal(seconds, want) {
		t.Errorf("pauses of %v s, want %v", seconds, want)
	}
}

func TestStallDoesNotDelayTheComparisonOfASmallTable(t *testing.T) {
	const took = 100 * time.Millisecond
	withServers := func(count int) *lvs.Table {
		return &lvs.Table{Entries: []lvs.Entry{{Dests: make([]lvs.Dest, count)}}}
	}
	if pause := pauseForCost(withServers(10), took); pause > readPause {
		t.Errorf("a stall while comparing a small table causes a pause of %s", pause)
	}
	if pause := pauseForCost(withServers(1000), took); pause != readShare*took {
		t.Errorf("got a pause of %s after comparing a large table, want %s", pause, readShare*took)
	}
}
