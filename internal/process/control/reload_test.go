package control

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// A push that only moves the line of an existing error is not rolled back for it.
func TestAnErrorThatMovedIsNotNew(t *testing.T) {
	before := []ipc.ConfigError{{Text: "k.conf:3:5: old", Key: "old"}}
	now := []ipc.ConfigError{{Text: "k.conf:7:5: old", Key: "old"}, {Text: "k.conf:3:5: new", Key: "new"}}
	if got := newErrors(now, before); !slices.Equal(got, []string{"k.conf:3:5: new"}) {
		t.Errorf("the new errors are %q", got)
	}
}
