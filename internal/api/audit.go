package api

import (
	"net/http"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Author returns the name to record for a request. A local client may give its own; for a network
// client, the authenticated name always counts.
func (s *Server) Author(r *http.Request, claimed string) string {
	if r.Context().Value(principalKey{}) != nil || claimed == "" {
		return s.caller(r)
	}
	return claimed
}

// caller names the user who sent a request, and from where.
func (s *Server) caller(r *http.Request) string {
	if name, ok := r.Context().Value(principalKey{}).(string); ok {
		return name + " from " + r.RemoteAddr
	}
	cred, ok := r.Context().Value(credentialsKey{}).(*unix.Ucred)
	if !ok {
		return r.RemoteAddr
	}
	name := strconv.Itoa(int(cred.Uid))
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	return name + " on " + s.node.Name()
}

// auditTexts has the event text for each write of the API; {NAME} stands for a query parameter. A
// route with an empty text adds a more detailed event itself, or changes nothing.
var auditTexts = map[string]string{
	"PUT /v1/kv":                     "wrote the value {key}",
	"DELETE /v1/kv":                  "removed the value {key}",
	"POST /v1/reload":                "reloaded the configuration",
	"POST /v1/restart":               "requested a restart",
	"POST /v1/lvs/drain":             "drained {real} {virtual}",
	"POST /v1/lvs/undrain":           "undrained {real} {virtual}",
	"POST /v1/cluster/init":          "created a cluster with this node",
	"POST /v1/cluster/invite":        "created an invitation for a new node",
	"DELETE /v1/cluster/invitations": "revoked the invitation {id}",
	"POST /v1/cluster/join":          "joined this node to a cluster",
	"POST /v1/cluster/remove":        "removed {node} from the cluster",
	"POST /v1/cluster/reset":         "reset this node's cluster membership",
	"POST /v1/cluster/standalone":    "allowed this node to hold addresses without a majority",
	"DELETE /v1/cluster/standalone":  "ended standalone mode on this node",
	"POST /v1/cluster/vouch":         "confirmed that this node's previous machine stays off",
	"POST /v1/cluster/keys":          "rotated the cluster's key",
	"POST /v1/cluster/recover":       "recovered the cluster with the remaining nodes",
	"POST /v1/config/push":           "",
	"POST /v1/config/plan":           "",
	"POST /v1/config/preview":        "",
	"POST /v1/config/reattach":       "ended the detachment of the node {node}",
	"POST /v1/config/confirm":        "confirmed the configuration version on trial",
	"POST /v1/config/abort":          "aborted the running push",
	"POST /v1/config/detach":         "detached this node to run its own file",
	"POST /v1/config/release":        "returned all nodes to their own files, or reattached this node if it was detached",
	"POST /v1/failover":              "",
	"POST /v1/maintenance":           "",
	"POST /v1/turn":                  "",
	"POST /v1/ifdown":                "",
	"POST /v1/rebalance":             "started to rebalance the pools",
	"POST /v1/drill":                 "",
	"POST /v1/preflight/notify":      "sent a test alarm message",
	"POST /v1/preflight":             "",
}

// audit passes the caller of a write on to the handler, and adds an event for each successful
// write.
func (s *Server) audit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			r = host.WithCaller(r, s.caller(r))
		}
		text := auditTexts[r.Method+" "+r.URL.Path]
		if text == "" {
			next.ServeHTTP(w, r)
			return
		}
		recorder := &statusRecorder{ResponseWriter: w, code: http.StatusOK}
		next.ServeHTTP(recorder, r)
		if recorder.code != http.StatusOK {
			return
		}
		for name, values := range r.URL.Query() {
			text = strings.ReplaceAll(text, "{"+name+"}", values[0])
		}
		s.node.Event(reasoncode.APIChange, "", s.caller(r)+" "+strings.TrimSpace(text))
	})
}

// statusRecorder remembers the status code of a response.
type statusRecorder struct {
	http.ResponseWriter
	code int
}

// Unwrap lets an http.ResponseController reach the connection.
func (a *statusRecorder) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a *statusRecorder) WriteHeader(code int) {
	a.code = code
	a.ResponseWriter.WriteHeader(code)
}
