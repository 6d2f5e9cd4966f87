package push

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

func TestOlderMemberBlocksPlansAndPushes(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		const want = "runs on lb3, so plans, pushes and key rotations are refused"
		w.inForce(withMore())
		text := withMore("10.0.0.101/24")
		install := func(v capability.Version) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[2].capability = v
		}
		install(capability.Oldest - 1)
		plan, err := w.nodes[0].push.plan(t.Context(), &client.ConfigPush{Packed: packed(t, text)})
		if err != nil || !strings.Contains(plan.Blocked, want) || len(plan.Checks) > 0 {
			t.Errorf("got the plan %+v and the error %v", plan, err)
		}
		for _, options := range []versions.Options{{}, {Force: true, Skip: []string{"lb3"}}} {
			if _, err := w.nodes[0].pushes(text, options); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("a push with %+v returns %v", options, err)
			}
		}
		install(capability.Oldest)
		w.inForce(text)
	})
}
