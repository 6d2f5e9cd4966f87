package metrics

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSimultaneousScrapesShareOneCollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var collections atomic.Int64
		handler := Handler(func(ctx context.Context) *Input {
			time.Sleep(time.Second)
			if ctx.Err() != nil {
				t.Error("a client that has left has cancelled the collection")
			}
			return &Input{Reloads: int(collections.Add(1))}
		})
		scrape := func(ctx context.Context, want int) {
			reply := httptest.NewRecorder()
			handler.ServeHTTP(reply, httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil))
			if !strings.Contains(reply.Body.String(), fmt.Sprintf("\nkeepmesh_config_reloads_total %d\n", want)) {
				t.Errorf("the reply is not from collection %d", want)
			}
		}
		var clients sync.WaitGroup
		first, leave := context.WithCancel(t.Context())
		clients.Go(func() { scrape(first, 1) })
		synctest.Wait()
		leave()
		for range 20 {
			clients.Go(func() { scrape(t.Context(), 1) })
		}
		clients.Wait()
		scrape(t.Context(), 2)
	})
}
