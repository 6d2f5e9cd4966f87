package alarms

import (
	"cmp"
	"context"
	"log/slog"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
)

// logHandler passes records on and notes errors as alarms.
type logHandler struct {
	slog.Handler
	to *Set
}

// LogHandler wraps a handler so that logged errors also become alarms.
func (s *Set) LogHandler(next slog.Handler) slog.Handler { return logHandler{next, s} }

func (h logHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn || h.Handler.Enabled(ctx, l)
}

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logHandler{h.Handler.WithAttrs(attrs), h.to}
}

func (h logHandler) WithGroup(name string) slog.Handler {
	return logHandler{h.Handler.WithGroup(name), h.to}
}

func (h logHandler) Handle(ctx context.Context, r slog.Record) error {
	mark := logalarm.Of(&r)
	if r.Level >= slog.LevelError && !mark.Tracked || r.Level == slog.LevelWarn && mark.Raise {
		h.to.note(alarmOf(&r, mark))
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// alarmOf returns the alarm for a record. A host that fails authentication is only a note, because any
// host can cause that. A seed or a member with a wrong key has an alarm of its own.
func alarmOf(r *slog.Record, mark logalarm.Mark) loggedAlarm {
	a := status.NewAlarm(cmp.Or(mark.Kind, status.OfLog), RecordText(r)).WithTime(r.Time)
	a.Subject, _ = describe(r)
	if mark.Rejection == nil {
		return loggedAlarm{a, nil}
	}
	if mark.Rejection.IsOtherCluster || mark.Rejection.HasOtherKey() {
		a.Kind, a.Severity = status.OfSeed, status.Advice
	}
	if mark.Rejection.IsRemoved { // the cluster no longer depends on that node
		a.Severity = status.Advice
	}
	return loggedAlarm{a, mark.Rejection}
}

// RecordText renders a log record as one sentence, without the attributes that differ between
// repeats.
func RecordText(r *slog.Record) string {
	text, reason := describe(r)
	if len(reason) > 0 {
		text += ": " + strings.Join(reason, "; ")
	}
	return text
}

// describe splits a log record into what has failed, which identifies it, and the errors.
func describe(r *slog.Record) (text string, reason []string) {
	text = r.Message
	var about []string
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "err", "reason":
			reason = append(reason, a.Value.String())
		case "repeats", "kind", "": // the last is a logalarm.Mark
		default:
			about = append(about, a.Key+" "+a.Value.String())
		}
		return true
	})
	if len(about) > 0 {
		text += " (" + strings.Join(about, ", ") + ")"
	}
	return text, reason
}
