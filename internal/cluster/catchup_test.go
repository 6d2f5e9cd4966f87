package cluster

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"
)

// slowMembers reply after a second. Only the host "alive" accepts a connection.
type slowMembers struct{}

func (slowMembers) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == "alive" {
		httptrace.ContextClientTrace(r.Context()).ConnectDone("tcp", r.URL.Host, nil)
	}
	select {
	case <-r.Context().Done():
		return nil, context.Cause(r.Context())
	case <-time.After(time.Second):
		return &http.Response{Body: http.NoBody}, nil
	}
}

func TestStartWaitsOnlyForMembersThatAcceptAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for host, want := range map[string]error{"alive": nil, "dead": errNoConnection} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+host, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			reply, err := impatient{slowMembers{}}.RoundTrip(r)
			if err == nil {
				reply.Body.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", host, err, want)
			}
		}
	})
}
