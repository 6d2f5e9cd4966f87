package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// serverWithFailedScripts has the output "hunter2" in the reports of two nodes, in an event and in an error.
func serverWithFailedScripts() *Server {
	failure := "exit 7" + scriptoutput.Quote(`"db" -phunter2`)
	report := func(name string) status.Node {
		return status.Node{
			Name: name, Live: true, Alarms: []status.Alarm{status.NewAlarm(status.OfNotify, failure)},
			Instances: []ipc.InstanceStatus{{Name: "VI_1", State: "FAULT", Checks: []ipc.Check{{Tracker: "script:db", Output: "hunter2"}}}},
		}
	}
	s := newServer(new(fakeNode))
	s.cache = NewStatusCache(func(context.Context) diagnose.Input {
		return diagnose.Input{Self: report("n1"), Others: []status.Node{report("n2")}}
	})
	s.events.Add(events.New(reasoncode.CloudMoveFailed, "VI_1", failure))
	s.addRoutes = func(mux *http.ServeMux) {
		mux.HandleFunc("GET /v1/vrids", func(w http.ResponseWriter, _ *http.Request) { host.Refuse(w, http.StatusConflict, errors.New(failure)) })
		mux.HandleFunc("GET /v1/config/text", func(w http.ResponseWriter, _ *http.Request) { host.Reply(w, "hunter2") })
	}
	return s
}

func TestScriptOutputNeedsTheRightToWrite(t *testing.T) {
	cfg := &config.Mesh{DataDir: t.TempDir(), HTTPListen: meshWith(t, "").HTTPListen}
	writeTokens(t, cfg.DataDir, threeTokens)
	mux := http.NewServeMux()
	serverWithFailedScripts().networkRoutes(mux, cfg, nil)
	for _, path := range []string{"/v1/status", "/v1/events", "/v1/cluster/events", "/v1/vrids"} {
		for _, granted := range []right{mayWrite, mayOperate, mayRead, mayWrite} { // they share the cache
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
			r.Header.Set("Authorization", "Bearer "+tokenOf(granted))
			mux.ServeHTTP(w, r)
			if body := w.Body.String(); strings.Contains(body, "hunter2") != (granted == mayWrite) || !strings.Contains(body, "exit 7") {
				t.Errorf("%s with the right %s: %s", path, granted, body)
			}
		}
	}
}

func TestGroupOfTheSocketReadsNoSecrets(t *testing.T) {
	h := serverWithFailedScripts().socketHandler()
	own := uint32(os.Geteuid())
	for path, want := range map[string]int{"/v1/events": http.StatusOK, "/v1/config/text?version=1": http.StatusForbidden} {
		for _, uid := range []uint32{own, own + 1} {
			ctx := context.WithValue(t.Context(), credentialsKey{}, &unix.Ucred{Uid: uid})
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
			if strings.Contains(w.Body.String(), "hunter2") != (uid == own) || (uid != own && w.Code != want) {
				t.Errorf("%s for the user %d: %d %s", path, uid, w.Code, w.Body)
			}
		}
	}
}
