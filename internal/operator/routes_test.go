package operator

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
)

// deadlineRecorder is a response with a write deadline.
type deadlineRecorder struct {
	http.ResponseWriter
	deadline time.Time
}

func (r *deadlineRecorder) SetWriteDeadline(at time.Time) error {
	r.deadline = at
	return nil
}

func TestOrdersOutlastTheWriteTimeout(t *testing.T) {
	w, mux := &deadlineRecorder{httptest.NewRecorder(), time.Now()}, http.NewServeMux()
	isLifted := false
	serve(new(Operator), mux, "/v1/failover", host.ReadStrict, func(*http.Request, *struct{}) (any, error) {
		isLifted = w.deadline.IsZero()
		return struct{}{}, nil
	})
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/failover", strings.NewReader("{}")))
	if !isLifted || w.deadline.IsZero() {
		t.Errorf("the deadline was lifted during the order: %t; for the reply it is %v", isLifted, w.deadline)
	}
}
