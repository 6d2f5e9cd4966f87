package turn

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// Wrap makes the requests of operators wait for their turn. Calls between nodes and within the process
// do not pass through it, so a command never waits for itself.
func (s *Service) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want, takesTurn := turnOf(r)
		if !takesTurn {
			next.ServeHTTP(w, r)
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // the waits can outlast the listener's timeout
		if reserved := s.claim(client.TurnToken(r.Header)); reserved != nil {
			defer reserved.release()
			next.ServeHTTP(w, r.WithContext(host.WithWaitNotices(r.Context(), reserved.notify)))
			return
		}
		release, err := s.take(r.Context(), want, func(string) {})
		if err != nil {
			host.Refuse(w, http.StatusRequestTimeout, err)
			return
		}
		defer release()
		next.ServeHTTP(w, r)
	})
}

// turnOf returns the turn that a request needs, if any. The request's handler reports invalid input.
func turnOf(r *http.Request) (want client.TurnRequest, takesTurn bool) {
	switch r.Method + " " + r.URL.Path {
	case "POST /v1/maintenance":
		var m client.Maintenance
		isValid := json.NewDecoder(bytes.NewReader(bufferBody(r))).Decode(&m) == nil
		return client.TurnRequest{Command: client.TurnOfMaintenance, Force: m.Force}, isValid && m.On
	case "POST /v1/cluster/remove":
		bufferBody(r)
		return client.TurnRequest{Command: client.TurnOfRemove, Force: host.QueryOf(r).Flag("force")}, true
	case "POST /v1/cluster/reset":
		bufferBody(r)
		return client.TurnRequest{Command: client.TurnOfReset, Force: host.QueryOf(r).Flag("force")}, true
	}
	return want, false
}

// maxBuffered is the size in bytes beyond which the handlers refuse a body.
const maxBuffered = 1 << 20

// bufferBody returns the start of a request's body, and leaves all of it for the handler. The server notices
// that a client has gone only after the body has been read.
func bufferBody(r *http.Request) []byte {
	start, _ := io.ReadAll(io.LimitReader(r.Body, maxBuffered)) // the handler gets the error again
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), r.Body), r.Body}
	return start
}
