package api

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// serveStatus replies with a fresh status of the cluster. It waits for slow nodes if the client
// prefers to wait; see client.Client.StatusForDecision.
func (s *Server) serveStatus(w http.ResponseWriter, r *http.Request) {
	var now status.Status
	if prefersToWait(r) {
		now = host.StatusForDecision(statusContext(r), s.node)
	} else {
		now = s.node.Status(statusContext(r))
	}
	if !notModified(w, r, stateTag(&now)) {
		host.ReplyCompact(w, http.StatusOK, now)
	}
}

func prefersToWait(r *http.Request) bool { return strings.HasPrefix(r.Header.Get("Prefer"), "wait=") }

// serveCachedStatus is serveStatus for network clients. Only one that has authenticated can bypass the cache
// for a decision, because each collection queries every member.
func (s *Server) serveCachedStatus(w http.ResponseWriter, r *http.Request) {
	if prefersToWait(r) && r.Context().Value(principalKey{}) != nil {
		s.node.WaitForMesh()
		w.Header().Set("Cache-Control", "no-store")
		s.serveStatus(w, r)
		return
	}
	x := s.cache.get(pageMaxAge, 1)
	encode := x.json
	if host.MaySeeSecrets(r.Context()) {
		encode = x.jsonWithOutput
	}
	text, err := encode()
	if err != nil {
		host.Refuse(w, http.StatusInternalServerError, err)
		return
	}
	w.Header().Set(host.ClockHeader, time.Now().Format(time.RFC3339Nano))
	w.Header().Set("Age", strconv.Itoa(int(time.Since(x.at).Seconds())))
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if notModified(w, r, x.etag) {
		return
	}
	_, _ = w.Write(text) // no lock is held, so a slow client blocks nobody
}

// SummaryPath is where a member of a large cluster fetches the status for its metrics, instead of
// querying all members itself.
const SummaryPath = "/v1/node/shown"

func (s *Server) serveSummary(w http.ResponseWriter, r *http.Request) {
	peer, _ := link.PeerFrom(r.Context())
	host.ReplyCompact(w, http.StatusOK, s.cache.get(metricsMaxAge, 10).summaryFor(host.PlainID(peer.UUID)))
}

// serveExplain replies with the text of `keepmesh explain`.
func (s *Server) serveExplain(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	what := q.Text("what")
	if q.Refused(w) {
		return
	}
	now := s.node.Status(statusContext(r))
	if !host.MaySeeSecrets(r.Context()) {
		var err error
		if now, err = withoutScriptOutput(&now); err != nil { // before the text joins and wraps the messages
			host.Refuse(w, http.StatusInternalServerError, err)
			return
		}
	}
	if len(now.Explained(what)) == 0 {
		host.Refuse(w, http.StatusNotFound, fmt.Errorf("no instance or sync group has the name or address %q", what))
		return
	}
	var text strings.Builder
	now.ExplainAll(&text, what)
	host.Reply(w, client.Explained{Text: text.String()})
}
