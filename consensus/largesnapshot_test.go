//go:build !race

package consensus

import (
	"io"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// Earlier releases wrote snapshots beyond 256 MiB and could not read them. The race detector would
// make this test take minutes.
func TestSnapshotOfAnySizeIsRestored(t *testing.T) {
	slow.Test(t)
	parts, padding := []io.Reader{strings.NewReader(`{"index":7,`)}, strings.Repeat(" ", 1<<20)
	for range 257 {
		parts = append(parts, strings.NewReader(padding))
	}
	parts = append(parts, strings.NewReader(`"state":{"kv":{"k":{"d":"eA==","r":1}}}}`))
	f := &fsm{last: newLedger(userKey)}
	if err := f.Restore(io.NopCloser(io.MultiReader(parts...))); err != nil {
		t.Fatal(err)
	}
	if e, _ := f.last.get("k"); string(e.Value) != "x" {
		t.Errorf("k is %q", e.Value)
	}
}
