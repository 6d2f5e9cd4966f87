package host

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestInvalidParameterIsRejected(t *testing.T) {
	for query, wrong := range map[string]string{
		"": "", "?flag=1&number=7&span=10m&at=2026-01-02T03:04:05Z": "", "?flag=0&unknown=x": "", "?flag=yes": "",
		"?flag=maybe": "flag=maybe", "?number=-1": "number=-1", "?number=7x": "number=7x", "?span=30": "30s", "?span=-1s": "span",
		"?at=yesterday": "at=yesterday", "?at=2026-01-02T03:04:05+01:00": "%2B", "?flag=%zz": "query",
	} {
		w, q := httptest.NewRecorder(), QueryOf(httptest.NewRequest(http.MethodGet, "/x"+query, nil))
		flag, number, span, at := q.Flag("flag"), q.Number("number"), q.Duration("span"), q.Time("at")
		if refused := q.Refused(w); refused != (wrong != "") || refused && (w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), wrong)) {
			t.Errorf("%q: refused %v, %d %s", query, refused, w.Code, w.Body)
		}
		if strings.Contains(query, "span=10m") && (!flag || number != 7 || span != 10*time.Minute || at.Year() != 2026) {
			t.Errorf("%q: %v %d %s %s", query, flag, number, span, at)
		}
	}
}
