package mesh

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/keepmesh/keepmesh/mesh/link"
)

// Status merges equal alarms, so a failure to join must read the same on every node.
func TestUnreachableSeedIsDescribedWithoutTheLocalPort(t *testing.T) {
	dial := &net.OpError{
		Op: "dial", Net: "tcp", Err: errors.New("connect: connection refused"),
		Source: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: 41234}, Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9), Port: 7946},
	}
	text, unreachable := describeJoinError(errors.Join(fmt.Errorf("joining: %w", dial)))
	if text != "reaching 10.0.0.9:7946: connect: connection refused" || !unreachable {
		t.Errorf("got %q, unreachable %t", text, unreachable)
	}
	if _, unreachable := describeJoinError(errors.New("another cluster key")); unreachable {
		t.Error("a seed that rejects this node counts as unreachable")
	}
}

func TestOnlyNodesOfThisClusterConflict(t *testing.T) {
	for kind, want := range map[error]bool{link.ErrOtherKey: true, link.ErrOwnIdentity: true, link.ErrOtherCluster: false, link.ErrNoIdentity: false} {
		if got := isConflict(fmt.Errorf("dialling: %w", &link.RefusedError{Kind: kind})); got != want {
			t.Errorf("%v: got %t", kind, got)
		}
	}
}
