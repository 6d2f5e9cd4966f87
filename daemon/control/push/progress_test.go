package push

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestProgressHasTheAwaitedChecks(t *testing.T) {
	play(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		n.push.set.Failing = func(context.Context, string) (failing, pending []string) {
			if n.ActiveConfig().Trial == "" {
				return nil, []string{"old"}
			}
			return nil, []string{"old", "new"}
		}
		a, err := n.pushes(withMore("10.0.0.101/24"), versions.Options{Watch: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		var now client.Configs
		if err := n.ask("GET", "/v1/config", nil, &now); err != nil {
			t.Fatal(err)
		}
		if len(now.Reports) != 1 || !slices.Equal(now.Reports[0].Awaited, []string{"new"}) {
			t.Errorf("got %+v, want the new check as awaited", now.Reports)
		}
		n.end(a.Version)
	})
}
