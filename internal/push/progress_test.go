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

func TestHistoryHasNoAdvice(t *testing.T) {
	const cause = "web fails on lb2"
	for _, advice := range []string{"If that is intended, push with --now, which skips the canary", "Use --force to keep such a version"} {
		stored := []versions.Entry{{Version: 1, Why: cause + ". " + advice}}
		now := client.Configs{History: stored}
		separateAdvice(&now)
		if now.History[0].Why != cause || now.Advice != advice || stored[0].Why == cause {
			t.Errorf("got the reason %q and the advice %q, and %q is stored", now.History[0].Why, now.Advice, stored[0].Why)
		}
	}
}
