package guardian

import (
	"context"
	"time"
)

const (
	stalePoll    = time.Second      // how often Version.IsStale is called
	refreshRetry = 15 * time.Second // the same after a failed refresh
)

// staleWatch polls Version.IsStale outside the guardian's loop, because it may wait for a kernel lock.
type staleWatch struct {
	found  chan struct{} // closed when the version is stale; nil if none is watched
	cancel context.CancelFunc
}

// watch replaces the function that is polled. isStale may be nil.
func (w *staleWatch) watch(isStale func() bool, interval time.Duration) {
	w.stop()
	if isStale == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	found := make(chan struct{})
	w.found, w.cancel = found, cancel
	go func() {
		for poll := time.Tick(interval); ; {
			select {
			case <-ctx.Done():
				return
			case <-poll:
			}
			if isStale() {
				close(found)
				return
			}
		}
	}()
}

func (w *staleWatch) stop() {
	if w.cancel != nil {
		w.cancel()
	}
	*w = staleWatch{}
}

// refresh applies the active text to the current interfaces. Status keeps the outcome of the last reload,
// which is about the files.
func (g *Guardian) refresh() {
	if !g.canReload() {
		g.stale.watch(g.version.IsStale, stalePoll)
		return
	}
	g.log.Info("the interfaces in the subnet of an instance have changed, applying the active configuration again")
	if g.follow(g.opt.Refresh) != nil {
		g.stale.watch(g.version.IsStale, refreshRetry)
	}
}
