package api

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// eventQuery selects events.
type eventQuery struct {
	after  cursor
	from   time.Time
	follow bool
	kind   string // empty for all kinds
	// overwritten, unless it is nil, gets the gap of each other node that has overwritten events since from.
	// Any goroutine may call it.
	overwritten func(client.EventGap)
}

// parseEventQuery reads the query, and the Last-Event-ID header of a browser that reconnects.
func parseEventQuery(r *http.Request, q *host.Query) eventQuery {
	out := eventQuery{from: q.Time("from"), follow: q.Flag("follow"), kind: q.Text("kind")}
	if age := q.Duration("age"); q.Text("age") != "" && (!out.from.IsZero() || q.Text("from") == "") {
		out.from = time.Now().Add(-age) // an age is independent of the client's clock
	}
	var err error
	if out.after, err = parseCursor(cmp.Or(q.Text("after"), r.Header.Get("Last-Event-ID"))); err != nil {
		const write = "the id of an event, or its seq"
		if q.Text("after") == "" {
			q.InvalidHeader(r, "Last-Event-ID", write)
		} else {
			q.Invalid("after", write)
		}
	}
	switch {
	case !out.after.from.IsZero():
		out.from = out.after.from
	case out.from.IsZero() && out.after.begun():
		out.from = time.UnixMilli(0) // the missed events may be on disk only
	}
	return out
}

func (q *eventQuery) matches(e *events.Event) bool {
	return q.kind == "" || strings.EqualFold(e.Kind, q.kind)
}

// serveEvents streams this node's events. With follow=1 it continues until the client disconnects.
func (s *Server) serveEvents(w http.ResponseWriter, r *http.Request) {
	p := host.QueryOf(r)
	q := parseEventQuery(r, p)
	if p.Refused(w) {
		return
	}
	out := newEventWriter(w, r, &q)
	s.writeOwnGap(out, q.from)
	_ = s.ownEvents(r.Context(), q, func(e events.Event) error { return out.write(e, strconv.FormatUint(e.Seq, 10)) }, out.flush)
}

// writeOwnGap tells a client that wants to know if this node has overwritten events since from.
func (s *Server) writeOwnGap(out *eventWriter, from time.Time) {
	if !out.wantsGaps || from.IsZero() {
		return
	}
	if until := s.events.LostUntil(); !until.Before(from) {
		out.writeGap(client.EventGap{Node: s.node.Name(), LostUntil: until})
	}
}

// ownEvents calls emit for each of this node's events, and caughtUp whenever there are no more for
// now.
func (s *Server) ownEvents(ctx context.Context, q eventQuery, emit func(events.Event) error, caughtUp func()) error {
	after := q.after.of(s.node.Name())
	for {
		list, more := s.events.Since(after, q.from)
		for e := range list {
			after = e.Seq
			if !q.matches(&e) {
				continue
			}
			e.Log = s.node.Name()
			if err := emit(e); err != nil {
				return err
			}
		}
		caughtUp()
		if !q.follow {
			return nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
