// Package wakeup wakes goroutines without blocking the sender.
package wakeup

import (
	"context"
	"sync"
	"time"
)

// Bell wakes one waiting goroutine. Signals that arrive before it wakes are coalesced.
type Bell chan struct{}

// New returns a Bell that has not been rung.
func New() Bell { return make(Bell, 1) }

// Ring signals the Bell without blocking.
func (b Bell) Ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// Wait returns when the Bell is rung, the duration has passed, or ctx has ended. It returns false if
// ctx has ended.
func (b Bell) Wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-b:
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Watchers notifies any number of consumers, each through its own Bell.
type Watchers struct {
	mu    sync.Mutex
	bells []Bell
}

// Watch registers a consumer permanently and returns its channel.
func (w *Watchers) Watch() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := New()
	w.bells = append(w.bells, b)
	return b
}

// Notify signals all consumers without blocking.
func (w *Watchers) Notify() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.bells {
		b.Ring()
	}
}
