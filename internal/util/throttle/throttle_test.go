package throttle

import (
	"testing"
	"time"
)

func TestThrottleCountsRepeats(t *testing.T) {
	th := New(time.Hour)
	if ok, n := th.Allow("a"); !ok || n != 0 {
		t.Error("first one held back")
	}
	if ok, _ := th.Allow("a"); ok {
		t.Error("repeat let through")
	}
	if ok, _ := th.Allow("b"); !ok {
		t.Error("another key held back")
	}
	th.seen["a"].last = time.Now().Add(-2 * time.Hour)
	if ok, n := th.Allow("a"); !ok || n != 1 {
		t.Errorf("after the interval: %v, %d repeats", ok, n)
	}
}
