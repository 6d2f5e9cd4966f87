package logsink

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// handler formats records as `message key=value ...`; the outputs put time,
// level and name before that.
type handler struct {
	sink   *Sink
	prefix string // of keys: the open groups, each with its dot
	attrs  []byte // formatted attributes of With, each after a blank
}

func (h *handler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.sink.level.Level() }

// Handle implements slog.Handler. It never fails and never waits.
func (h *handler) Handle(_ context.Context, r slog.Record) error {
	e := h.sink.pool.Get().(*entry)
	e.time, e.level = r.Time, max(r.Level, slog.LevelDebug) // lower levels have no name
	e.body = append(e.body[:0], termtext.Line(r.Message)...)
	e.body = append(e.body, h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		e.body = appendAttr(e.body, h.prefix, a)
		return true
	})
	h.sink.put(e)
	return nil
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := *h
	next.attrs = append([]byte(nil), h.attrs...)
	for _, a := range attrs {
		next.attrs = appendAttr(next.attrs, h.prefix, a)
	}
	return &next
}

func (h *handler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	next := *h
	next.prefix += name + "."
	return &next
}

func appendAttr(b []byte, prefix string, a slog.Attr) []byte {
	v := a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			prefix += a.Key + "."
		}
		for _, inner := range v.Group() {
			b = appendAttr(b, prefix, inner)
		}
		return b
	}
	if a.Key == "" {
		return b
	}
	b = append(b, " "+prefix+a.Key+"="...)
	if v.Kind() == slog.KindTime {
		return v.Time().AppendFormat(b, time.RFC3339Nano)
	}
	return appendValue(b, v.String())
}

// appendValue quotes what would not read as one word.
func appendValue(b []byte, s string) []byte {
	if s == "" || strings.ContainsAny(s, " \"=") || termtext.Line(s) != s {
		return strconv.AppendQuote(b, s)
	}
	return append(b, s...)
}
