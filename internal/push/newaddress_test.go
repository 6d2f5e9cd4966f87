package push

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
)

func TestPushOfAUsedAddressNeedsForce(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		const refusal = "10.0.0.66 of VI_1 is already in use by another host (02:00:00:00:00:66"
		w.mu.Lock()
		w.foreign = netip.MustParseAddr("10.0.0.66")
		w.mu.Unlock()
		n, text := w.nodes[1], withMore("10.0.0.66/24")
		var plan client.ConfigAnswer
		if err := n.ask("POST", "/v1/config/plan", &client.ConfigPush{Packed: packed(t, text), Who: "ann"}, &plan); err != nil || !strings.Contains(plan.Blocked, refusal) {
			t.Errorf("the plan is blocked by %q, with the error %v", plan.Blocked, err)
		}
		for _, options := range []versions.Options{{}, {Now: true}} {
			if _, err := n.pushes(text, options); err == nil || !strings.Contains(err.Error(), refusal) {
				t.Errorf("%+v: got the error %v", options, err)
			}
		}
		w.run(0)
		forced, err := n.pushes(text, versions.Options{Now: true, Force: true})
		if err != nil {
			t.Fatal(err)
		}
		n.end(forced.Version)
		w.run(forced.Version)
	})
}

func TestUnusedAddressIsWatchedForDuplicates(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.mu.Lock()
		w.foreign = netip.MustParseAddr("10.0.0.66")
		w.mu.Unlock()
		n := w.nodes[0]
		began, err := n.pushes(withMore("10.0.0.101/24"), versions.Options{})
		if err != nil {
			t.Fatal(err)
		}
		head, _, err := versionlog.Read(store{n})
		if err != nil || head.Push == nil || !slices.Equal(head.Push.Before.Unused, []string{"10.0.0.101"}) {
			t.Errorf("got the push %+v, with the error %v", head.Push, err)
		}
		n.end(began.Version)
	})
}
