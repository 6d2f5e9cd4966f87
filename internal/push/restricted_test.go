package push

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestPushThatViolatesPushedCommandsIsRefused(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		version := w.inForce(withMore())
		w.mu.Lock()
		w.nodes[1].text.Mesh = &config.Mesh{NodeName: "lb2", PushedCommands: config.PushedCommands{Restricted: true}}
		w.mu.Unlock()

		text := "global_defs {\n  startup_script /bin/true\n}\n" + withMore()
		reply, err := w.nodes[0].pushes(text, versions.Options{Now: true, Force: true})
		if err != nil || reply.ID != "" {
			t.Fatalf("got %+v, %v; want a refusal", reply, err)
		}
		if checks := fmt.Sprint(reply.Checks); !strings.Contains(checks, "lb2 refuses to run /bin/true") {
			t.Errorf("the checks do not name the command: %s", checks)
		}
		w.run(version)
	})
}
