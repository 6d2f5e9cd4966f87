package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
)

func TestOtherNodesGetTheSameStartTime(t *testing.T) {
	for _, offset := range []time.Duration{-time.Hour, time.Hour} {
		q := eventQuery{from: time.Now().Add(offset), follow: true}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/events?"+q.forNode("lb2").Encode(), nil)
		if got := parseEventQuery(r, host.QueryOf(r)).from; got.Sub(q.from).Abs() > time.Minute {
			t.Errorf("got %v, want %v", got, q.from)
		}
	}
}
