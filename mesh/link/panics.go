package link

import (
	"log/slog"
	"net/http"
	"runtime/debug"
)

// LogPanics logs a handler's panic as an error, and aborts the response. net/http would report it in the
// server's ErrorLog, which is at debug level because any client can cause a line there.
func LogPanics(log *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			cause := recover()
			if cause == nil {
				return
			}
			if cause != http.ErrAbortHandler { //nolint:errorlint // net/http compares it in the same way
				log.Error("an HTTP handler has panicked; please report this bug", "route", r.Pattern, "panic", cause, "stack", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		next.ServeHTTP(w, r)
	})
}
