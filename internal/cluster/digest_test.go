package cluster

import (
	"testing"
	"time"
)

// A start time that was recomputed from an age must not be gossiped again.
func TestRecomputedStartTimeIsNotGossipedAgain(t *testing.T) {
	was := time.Now()
	for late, want := range map[time.Duration]time.Time{
		3 * time.Microsecond: was, -20 * time.Millisecond: was, time.Second: was.Add(time.Second), -time.Hour: was.Add(-time.Hour),
	} {
		if got := withoutJitter(was, was.Add(late)); !got.Equal(want) {
			t.Errorf("%s later: got %s, want %s", late, got.Sub(was), want.Sub(was))
		}
	}
}
