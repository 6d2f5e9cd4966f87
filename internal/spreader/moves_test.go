package spreader

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/spread"
)

var errInjected = errors.New("injected failure")

// failingHost records the calls of a move, and fails one of them.
type failingHost struct {
	host.Host
	fails string
	calls []string
}

func (h *failingHost) record(call string) error {
	h.calls = append(h.calls, call)
	if call == h.fails {
		return errInjected
	}
	return nil
}

func (h *failingHost) Adjust(context.Context, host.Source, host.OverrideFunc, host.Resignation) error {
	return h.record("adjust")
}

func (h *failingHost) Snapshot(context.Context) (ipc.Snapshot, error) {
	return ipc.Snapshot{}, h.record("snapshot")
}

func (h *failingHost) Call(context.Context, string, string, any, any) error { return h.record("call") }

// The holder must not be asked to resign unless this node's priority has been raised.
func TestRequestStopsAtTheFirstError(t *testing.T) {
	steps := []string{"adjust", "snapshot", "call"}
	for n, step := range steps {
		h := &failingHost{fails: step}
		if err := New(h, Settings{}).request(&spread.Request{}); !errors.Is(err, errInjected) || !slices.Equal(h.calls, steps[:n+1]) {
			t.Errorf("got %v after %q, want the failure after %q", err, h.calls, steps[:n+1])
		}
	}
}

func TestHolderDoesNotResignWithoutASnapshot(t *testing.T) {
	h := &failingHost{fails: "snapshot"}
	if err := New(h, Settings{}).give(t.Context(), &spread.Request{}); !errors.Is(err, errInjected) || len(h.calls) != 1 {
		t.Errorf("got %v after %q, want the failure of the snapshot alone", err, h.calls)
	}
}
