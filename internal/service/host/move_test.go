package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// movingNode is a Host and a Mover whose instance VI_cloud has a provider.
type movingNode struct {
	Host
	adjustErr error
	calls     []string
}

func (n *movingNode) Adjust(_ context.Context, _ Source, _ OverrideFunc, resign Resignation) error {
	n.calls = append(n.calls, fmt.Sprint("resign ", resign.Instances))
	return n.adjustErr
}

func (n *movingNode) Moves(instance string) bool { return instance == "VI_cloud" }

func (n *movingNode) Give(_ context.Context, instances []string, _ string) error {
	n.calls = append(n.calls, fmt.Sprint("give ", instances))
	return nil
}

func TestCloudAddressIsMovedInsteadOfResigned(t *testing.T) {
	for adjustErr, want := range map[error][]string{
		nil:                    {"resign [VI_lan]", "give [VI_cloud VI_lan]"},
		errors.New("no reply"): {"resign [VI_lan]"},
	} {
		n := &movingNode{adjustErr: adjustErr}
		err := AdjustAndMove(t.Context(), n, n, Trial, nil, Resignation{Instances: []string{"VI_cloud", "VI_lan"}})
		if !errors.Is(err, adjustErr) || !slices.Equal(n.calls, want) {
			t.Errorf("got %q and %v, want %q and %v", n.calls, err, want, adjustErr)
		}
	}
}
