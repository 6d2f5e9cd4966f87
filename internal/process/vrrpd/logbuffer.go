package vrrpd

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// bufferedHandler buffers log records, in order, while timers are served. A takeover of a thousand
// instances logs several thousand lines, which would delay the later addresses.
type bufferedHandler struct {
	slog.Handler
	*logBuffer
}

type logBuffer struct {
	mu    sync.Mutex
	on    bool     // timers are being served
	queue []func() // each writes one line; the handler reports its own errors
}

// Handle implements slog.Handler.
func (l bufferedHandler) Handle(ctx context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.on || len(l.queue) > 0 {
		later := r.Clone()
		l.queue = append(l.queue, func() { _ = l.Handler.Handle(ctx, later) })
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// compose logs a line whose text is formatted only when it is written. Formatting takes a tenth of
// the time that adding an address does.
func (l bufferedHandler) compose(ctx context.Context, level slog.Level, at time.Time, text func() (string, []slog.Attr)) {
	if !l.Enabled(ctx, level) {
		return
	}
	write := func() {
		words, attrs := text()
		r := slog.NewRecord(at, level, words, 0)
		r.AddAttrs(attrs...)
		_ = l.Handler.Handle(ctx, r)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.on || len(l.queue) > 0 {
		l.queue = append(l.queue, write)
		return
	}
	write()
}

func (l bufferedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return bufferedHandler{l.Handler.WithAttrs(attrs), l.logBuffer}
}
func (l bufferedHandler) WithGroup(name string) slog.Handler {
	return bufferedHandler{l.Handler.WithGroup(name), l.logBuffer}
}

// setBuffering turns buffering on or off, and reports whether any line is buffered.
func (k *logBuffer) setBuffering(on bool) (waits bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.on = on
	return len(k.queue) > 0
}

// write writes the oldest lines, up to limit.
func (k *logBuffer) write(limit int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	some := k.queue[:min(limit, len(k.queue))]
	for _, line := range some {
		line()
	}
	clear(some)
	k.queue = k.queue[len(some):]
	if len(k.queue) == 0 {
		k.queue = nil
	}
}
