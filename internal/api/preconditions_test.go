package api

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
)

// conditional sends a request with one condition to a cluster that has no pushed version, and so
// the ETag "config-0". It returns the If-Match that the handler got, or "-" if it was not called.
func conditional(method, header, value string) (w *httptest.ResponseRecorder, passed string) {
	w, passed = httptest.NewRecorder(), "-"
	r := httptest.NewRequest(method, "/v1/config", nil)
	r.Header.Set(header, value)
	newServer(&fakeNode{store: hosttest.NewStore()}).checkPreconditions(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		passed = r.Header.Get("If-Match")
		w.Header().Set("ETag", `"config-0"`)
		host.Reply(w, "body")
	})).ServeHTTP(w, r)
	return w, passed
}

// RFC 9110, section 13.1.1.
func TestIfMatchOfAWrite(t *testing.T) {
	for tag, want := range map[string]int{
		`"config-0"`: 200, `config-0`: 200, `"x", "config-3", "config-0"`: 200, `*`: 200,
		`"config-3"`: 412, `W/"config-0"`: 412, ``: 412, `,`: 412, `"x"`: 412, `"value-7"`: 412,
		`"config-0`: 400, strings.Repeat(`"config-3",`, maxComparedTags+1): 400,
	} {
		w, passed := conditional(http.MethodPost, "If-Match", tag)
		if w.Code != want || (passed != "-") != (want == 200) || want == 200 && tag != "*" && passed != `"config-0"` {
			t.Errorf("If-Match: %s gives %d, not %d, and the handler gets %s", tag, w.Code, want, passed)
		}
	}
}

// RFC 9110, section 13.1.2.
func TestIfNoneMatchOfTheConfiguration(t *testing.T) {
	for tag, want := range map[string]int{`"config-0"`: 304, `W/"config-0"`: 304, `*`: 304, `"config-1"`: 200, ``: 200} {
		if w, _ := conditional(http.MethodGet, "If-None-Match", tag); w.Code != want || (w.Body.Len() == 0) != (want == 304) {
			t.Errorf("If-None-Match: %s gives %d, not %d: %s", tag, w.Code, want, w.Body)
		}
	}
}

// Parsed tags survive being written out, and a write is only done if the header names the current
// version.
func FuzzETags(f *testing.F) {
	for _, seed := range []string{`"config-0"`, `W/"config-0", "value-1"`, `*`, ``, `value-3`, `"a" "b`, `"state-00-1"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		tags, err := parseTags([]string{header})
		w, passed := conditional(http.MethodPost, "If-Match", header)
		named := slices.ContainsFunc(tags.list, func(tag entityTag) bool { return !tag.weak && strings.HasPrefix(tag.text, "config-") })
		if done := passed != "-"; done != (w.Code == http.StatusOK) || done && (err != nil || !tags.any && !named) {
			t.Fatalf("%q gives %d, and the handler gets %q", header, w.Code, passed)
		}
		if err != nil || tags.any {
			return
		}
		lines := []string{""}
		for _, tag := range tags.list {
			lines = append(lines, map[bool]string{true: "W/"}[tag.weak]+`"`+tag.text+`"`)
		}
		if again, err := parseTags(lines); err != nil || !slices.Equal(again.list, tags.list) {
			t.Errorf("%q is read as %v, and then as %v, %v", header, tags.list, again.list, err)
		}
	})
}
