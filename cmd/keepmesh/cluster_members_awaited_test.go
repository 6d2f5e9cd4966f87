package main

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestSilentDaemonIsNotShownAsUnconfigured(t *testing.T) {
	s, _ := awaitStatus(t.Context(), client.New(t.TempDir()), time.Millisecond, func(*status.Status) bool { return true })
	var out strings.Builder
	if writeAwaited(&out, &s); !strings.Contains(out.String(), "did not report") {
		t.Errorf("without a reply, the command prints:\n%s", &out)
	}
}
