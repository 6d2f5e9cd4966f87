package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyRootReadsProfiles(t *testing.T) {
	for uid, want := range map[uint32]int{0: http.StatusOK, uint32(os.Geteuid()) + 1: http.StatusForbidden} {
		ctx := context.WithValue(t.Context(), credentialsKey{}, &unix.Ucred{Uid: uid})
		reply := httptest.NewRecorder()
		withProfiles(http.NotFoundHandler()).ServeHTTP(reply, httptest.NewRequestWithContext(ctx, http.MethodGet, "/debug/pprof/heap", nil))
		if reply.Code != want {
			t.Errorf("uid %d gets %d, want %d", uid, reply.Code, want)
		}
	}
}
