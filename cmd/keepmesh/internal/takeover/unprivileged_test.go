package takeover

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// The switch would succeed, and the unit's next start would fail.
func TestUnprivilegedDropInIsAnObstacle(t *testing.T) {
	const dropIn = "/etc/systemd/system/keepmesh.service.d/unprivileged.conf"
	text, err := os.ReadFile("../../../../deploy/systemd/keepmesh.service.d/unprivileged.conf")
	if err != nil {
		t.Fatal(err)
	}
	h := newHost(t, "")
	h.put(dropIn, hostFile{text: string(text), mode: 0o644})
	h.command = func(program string, args ...string) (string, error) {
		if slices.Contains(args, KeepmeshUnit) && slices.Contains(args, "--property=DropInPaths") {
			return dropIn, nil
		}
		return h.handle(program, args...)
	}
	h.expect(t, h.forward(), "nothing was done", "keepalived", 0)
	if out := h.output.String(); !strings.Contains(out, "would keep the daemon from starting") {
		t.Errorf("the output is %q", out)
	}
}
