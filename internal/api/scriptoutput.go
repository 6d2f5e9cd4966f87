package api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
)

// hideScriptOutput removes the quoted output of scripts from all responses and errors for clients that
// may not see secrets. Stored values are the client's own data, and pass unchanged.
func hideScriptOutput(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !host.MaySeeSecrets(r.Context()) && r.URL.Path != kvPath {
			w = outputHider{w}
		}
		next.ServeHTTP(w, r)
	})
}

// outputHider filters a response. Each Write must have whole JSON values, as those of a json.Encoder do.
type outputHider struct{ http.ResponseWriter }

// Unwrap lets an http.ResponseController reach the connection.
func (w outputHider) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w outputHider) Write(b []byte) (int, error) {
	if _, err := w.ResponseWriter.Write(scriptoutput.HideInJSON(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// statusContext returns the context for a status that is sent only to the client of r.
func statusContext(r *http.Request) context.Context {
	if host.MaySeeSecrets(r.Context()) {
		return host.WithCheckOutput(r.Context())
	}
	return r.Context()
}

// withoutScriptOutput returns a status as a client that may not see secrets receives it.
func withoutScriptOutput(s *status.Status) (public status.Status, err error) {
	text, err := json.Marshal(s)
	if err != nil {
		return public, err
	}
	err = json.Unmarshal(scriptoutput.HideInJSON(text), &public)
	return public, err
}
