package control

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestABackupInItsStartupDelayGossipsAVerdict(t *testing.T) {
	for left, want := range map[int64]string{0: "", 900: startingVerdict} {
		snap := &ipc.Snapshot{StartupDelayMS: left, Instances: []ipc.InstanceStatus{{State: string(ipc.Backup)}}}
		if got := withStartupVerdicts(snap).Instances[0].Verdict; got != want || snap.Instances[0].Verdict != "" {
			t.Errorf("with %d ms left, it gossips %q and reports %q", left, got, snap.Instances[0].Verdict)
		}
	}
}
