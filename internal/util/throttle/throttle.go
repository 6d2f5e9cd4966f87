// Package throttle limits the rate of repeated log messages.
package throttle

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Throttle lets a repeated message through once per interval and counts the
// rest, so that a peer that retries for ever does not fill the log.
type Throttle struct {
	interval time.Duration

	mu   sync.Mutex
	seen map[string]*throttled
}

type throttled struct {
	last    time.Time
	skipped int
}

const throttleKeys = 512 // bounds the memory that changing messages can take

// New returns a Throttle that allows one message for each key and interval.
func New(interval time.Duration) *Throttle {
	return &Throttle{interval: interval, seen: make(map[string]*throttled)}
}

// Allow reports whether the message of this key should be logged now, and how
// many of them were left out since the last.
func (t *Throttle) Allow(key string) (ok bool, repeats int) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.seen[key]
	if e == nil {
		if len(t.seen) >= throttleKeys {
			clear(t.seen)
		}
		t.seen[key] = &throttled{last: now}
		return true, 0
	}
	if now.Sub(e.last) < t.interval {
		e.skipped++
		return false, 0
	}
	repeats = e.skipped
	e.last, e.skipped = now, 0
	return true, repeats
}

// Suppressed returns how many messages have been left out and not yet reported as repeats.
func (t *Throttle) Suppressed() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for _, e := range t.seen {
		n += e.skipped
	}
	return n
}

// Log logs a message unless one with the same key was logged within the interval. If any were
// suppressed since then, it adds their number.
func (t *Throttle) Log(log *slog.Logger, level slog.Level, key, message string, args ...any) {
	if ok, repeats := t.Allow(key); ok {
		if repeats > 0 {
			args = append(args, "repeats", repeats)
		}
		log.Log(context.Background(), level, message, args...)
	}
}
