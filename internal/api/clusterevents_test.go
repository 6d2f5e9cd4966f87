package api

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
)

// Events of other nodes may still arrive after the client has left, and net/http panics if the
// handler has returned by then.
func TestAFinishedResponseIsNotWrittenTo(t *testing.T) {
	var writes atomic.Bool
	begun := make(chan struct{})
	runBoth(t.Context(), func(context.Context) { <-begun }, func(ctx context.Context) {
		writes.Store(true)
		close(begun)
		<-ctx.Done()
		time.Sleep(20 * time.Millisecond)
		writes.Store(false)
	})
	if writes.Load() {
		t.Error("a goroutine still writes after the response has finished")
	}
}

// A slow client does not count as a silent node, and a silent node does not block the response.
func TestPrefetchTimesOutOnlyOnASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const silenceTimeout = 300 * time.Millisecond
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var produced atomic.Uint64
		truncated := false
		list := prefetch(ctx, silenceTimeout, func(each func(events.Event) error) error {
			for each(events.Event{}) == nil {
				if produced.Add(1) == 100 {
					<-ctx.Done() // the node stalls
				}
			}
			return ctx.Err()
		}, func() { truncated = true })
		time.Sleep(2 * silenceTimeout)
		if n := produced.Load(); n > 20 {
			t.Errorf("%d events are buffered before the first is read", n)
		}
		got, from := 0, time.Now()
		for range list {
			if got++; got < 5 {
				time.Sleep(2 * silenceTimeout)
			}
		}
		if took := time.Since(from); got != 100 || took != 4*2*silenceTimeout+silenceTimeout || !truncated {
			t.Errorf("%d of 100 events in %s; some are missing: %v", got, took, truncated)
		}
	})
}
