package metrics

import (
	"bytes"
	"context"
	"net/http"

	"golang.org/x/sync/singleflight"
)

// Handler serves the metrics. Requests that arrive during a collection share its result, so the cost of
// a scrape does not grow with the number of clients.
func Handler(collect func(context.Context) *Input) http.Handler {
	var running singleflight.Group
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, _, _ := running.Do("", func() (any, error) { // writing to a buffer cannot fail
			var text bytes.Buffer
			err := Write(&text, collect(context.WithoutCancel(r.Context()))) // the first client may leave
			return text.Bytes(), err
		})
		w.Header().Set("Content-Type", ContentType)
		_, _ = w.Write(text.([]byte))
	})
}
