package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// eventWriter writes events as one JSON object per line, or as server-sent events for a browser.
// Output is buffered until flush.
type eventWriter struct {
	w         http.ResponseWriter
	c         *http.ResponseController
	sse       bool
	wantsGaps bool // the client has asked for client.EventGap lines
}

// eventWriteTimeout is how long a client may take to read each write. It replaces the server's
// timeout for a whole response, which would end a stream.
const eventWriteTimeout = time.Minute

// newEventWriter sends the response header. Server-sent events imply q.follow.
func newEventWriter(w http.ResponseWriter, r *http.Request, q *eventQuery) *eventWriter {
	out := &eventWriter{w: w, c: http.NewResponseController(w), sse: strings.Contains(r.Header.Get("Accept"), "text/event-stream")}
	out.wantsGaps = r.Header.Get("Prefer") == client.PreferGaps && !out.sse
	kind := "application/x-ndjson"
	if out.sse {
		kind, q.follow = "text/event-stream", true
	}
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set(host.ClockHeader, time.Now().Format(time.RFC3339Nano))
	out.flush() // so that the client knows it is connected before the first event
	return out
}

func (out *eventWriter) flush() {
	_ = out.c.SetWriteDeadline(time.Now().Add(eventWriteTimeout))
	_ = out.c.Flush()
}

func (out *eventWriter) write(e events.Event, id string) error {
	text, err := json.Marshal(client.EventLine{Event: e, ID: id})
	if err != nil {
		return err
	}
	_ = out.c.SetWriteDeadline(time.Now().Add(eventWriteTimeout))
	if out.sse {
		_, err = fmt.Fprintf(out.w, "id: %s\ndata: %s\n\n", id, text)
	} else {
		_, err = fmt.Fprintf(out.w, "%s\n", text)
	}
	return err
}

// writeGap tells the client that it does not get all past events of a node.
func (out *eventWriter) writeGap(gap client.EventGap) {
	_ = out.c.SetWriteDeadline(time.Now().Add(eventWriteTimeout))
	_ = json.NewEncoder(out.w).Encode(gap) // the next write notices a lost client
}
