package api

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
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
	if moves, ok := s.settledMoves(r, what, from, until); ok {
		host.ReplyCompact(w, http.StatusOK, moves)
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

// settledMoves returns the moves of one instance if gossip confirms the holder with which they end. The
// status would add nothing then, and it is slow to collect with many instances.
func (s *Server) settledMoves(r *http.Request, what string, from, until time.Time) (moves status.Moves, ok bool) {
	view, _ := s.node.Peers()
	name, holder := gossipedHolder(&view, what)
	if holder == "" {
		return moves, false
	}
	record := s.node.Moves(r.Context())
	moves, _ = diagnose.Moves(&status.Status{}, &record, name, time.Time{}, time.Time{})
	if last := len(moves.Moves) - 1; last < 0 || moves.Moves[last].To != holder {
		return moves, false
	}
	return diagnose.Moves(&status.Status{}, &record, name, from, until)
}

// gossipedHolder returns the instance with a name or address, and its only holder. holder is empty unless
// there is one, and all members use that name for the same virtual router and no other.
func gossipedHolder(view *mesh.View, what string) (name, holder string) {
	var meant *mesh.Instance
	address := phrase.BareAddress(what)
	for n := range xslices.Refs(view.Nodes) {
		at := slices.IndexFunc(n.Digest.Instances, func(i mesh.Instance) bool {
			return i.Name == what || slices.Contains(phrase.BareAddresses(i.VIPs), address)
		})
		if at >= 0 {
			meant = &n.Digest.Instances[at]
			break
		}
	}
	if meant == nil || len(meant.VIPs) == 0 {
		return "", ""
	}
	for n := range xslices.Refs(view.Nodes) {
		for i := range xslices.Refs(n.Digest.Instances) {
			isSameRouter := i.Family == meant.Family && i.VRID == meant.VRID && slices.Contains(i.VIPs, meant.VIPs[0])
			holds := isSameRouter && n.Status == mesh.Alive && i.State == string(ipc.Master)
			if isSameRouter != (i.Name == meant.Name) || (holds && holder != "") {
				return "", ""
			}
			if holds {
				holder = n.Name
			}
		}
	}
	return meant.Name, holder
}

// statusAndRecord returns the status, and a record that is at least as new.
func (s *Server) statusAndRecord(r *http.Request) (status.Status, history.Record) {
	now := s.node.Status(r.Context())
	return now, s.node.Moves(r.Context())
}
