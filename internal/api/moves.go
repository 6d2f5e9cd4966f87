package api

import (
	"fmt"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// defaultHoldersPeriod applies to a request without from.
const defaultHoldersPeriod = time.Hour

// serveHolders replies with who held each instance since a given time, and when nobody did.
func (s *Server) serveHolders(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	from := q.Time("from")
	if q.Refused(w) {
		return
	}
	if from.IsZero() {
		from = time.Now().Add(-defaultHoldersPeriod)
	}
	now, record := s.statusAndRecord(r)
	host.Reply(w, diagnose.Courses(&now, from, &record))
}

// serveMoves replies with the changes of holder.
func (s *Server) serveMoves(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	what := q.Text("what")
	from, until := q.Time("from"), q.Time("until")
	if q.Refused(w) {
		return
	}
	now, record := s.statusAndRecord(r)
	moves, isKnown := diagnose.Moves(&now, &record, what, from, until)
	if !isKnown {
		host.Refuse(w, http.StatusNotFound, fmt.Errorf("no instance or sync group has the name or address %q; %s", what, now.Unknown(what)))
		return
	}
	host.ReplyCompact(w, http.StatusOK, moves)
}

// statusAndRecord returns the status, and a record that is at least as new.
func (s *Server) statusAndRecord(r *http.Request) (status.Status, history.Record) {
	now := s.node.Status(r.Context())
	return now, s.node.Moves(r.Context())
}
