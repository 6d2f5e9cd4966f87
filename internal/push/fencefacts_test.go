package push

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestOutsiderCountsDuringItsReboot(t *testing.T) {
	const router = "10.0.0.9"
	resigned := ipc.Heard{Source: router, Wire: ipc.WireLAN, Usual: 100, AgeMS: 60_000}
	for name, c := range map[string]struct {
		heard    []ipc.Heard
		isMember bool
		want     string
	}{
		"resigned":        {heard: []ipc.Heard{resigned}, want: router},
		"joined since":    {heard: []ipc.Heard{resigned}, isMember: true},
		"a former member": {heard: []ipc.Heard{resigned, {Source: router, Wire: ipc.WireMesh, Priority: 100}}},
		"gone for long":   {heard: []ipc.Heard{{Source: router, Wire: ipc.WireLAN, Priority: 100, AgeMS: outsiderMemory.Milliseconds()}}},
		"another cluster": {heard: []ipc.Heard{{Source: router, Wire: ipc.WireLAN, Priority: 100, Foreign: true}}},
	} {
		if got := rememberedOutsider(&ipc.InstanceStatus{Heard: c.heard}, map[string]bool{router: c.isMember}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
