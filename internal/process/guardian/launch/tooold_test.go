package launch

import (
	"errors"
	"testing"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

func TestTrialRefusesAnOlderDaemon(t *testing.T) {
	dir, loaded := t.TempDir(), &restart.Loaded{}
	for name, state := range map[string]*restart.Daemon{
		"format 1":           {RunDir: dir},
		"no capability":      {RunDir: dir, Loaded: loaded},
		"a lower capability": {RunDir: dir, Loaded: loaded, Capability: capability.Oldest - 1},
	} {
		if err := Trial(state); !errors.Is(err, errTooOld) {
			t.Errorf("%s: got %v, want %v", name, err, errTooOld)
		}
	}
}
