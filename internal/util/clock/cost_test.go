package clock

import (
	"testing"
	"time"
)

func TestProcessorTimeCountsWorkButNoWait(t *testing.T) {
	const work = 2 * time.Millisecond
	const wait = 200 * time.Millisecond
	got := ProcessorTime(func() {
		for began := threadTime(); threadTime()-began < work; {
			continue
		}
		time.Sleep(wait)
	})
	if got < work || got >= wait {
		t.Errorf("%s of work and a wait of %s cost %s", work, wait, got)
	}
}
