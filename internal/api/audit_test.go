package api

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/api/web"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
)

func TestEveryWriteRouteIsAudited(t *testing.T) {
	var doc struct {
		Paths map[string]map[string]struct{ Summary string }
	}
	if err := json.Unmarshal(web.OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	found := 0
	for path, methods := range doc.Paths {
		for method, x := range methods {
			route := strings.ToUpper(method) + " " + path
			if method == "get" || strings.HasPrefix(x.Summary, "Between nodes") {
				continue
			}
			found++
			if _, ok := auditTexts[route]; !ok {
				t.Errorf("%s is missing in auditTexts", route)
			}
		}
	}
	if found != len(auditTexts) {
		t.Errorf("%d write routes are documented, but %d are audited", found, len(auditTexts))
	}
}

func TestOnlySuccessfulWritesAreAudited(t *testing.T) {
	n := &fakeNode{store: hosttest.NewStore()}
	s := newServer(n)
	for _, key := range []string{"k", "cluster/reserved"} {
		s.withMiddleware(s.routes()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/v1/kv?key="+key, nil))
	}
	if len(n.events) != 1 || !strings.HasSuffix(n.events[0], " wrote the value k") {
		t.Errorf("events: %q", n.events)
	}
}
