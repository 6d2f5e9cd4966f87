package failover

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A control process that has just restarted does not know yet which nodes have an instance.
func TestUnknownPeersAreNotReportedAsLackingTheInstance(t *testing.T) {
	for want, members := range map[string][]status.Member{
		"not in contact with the other members": {{Name: "lb1", Status: "alive"}},
		"lb2 (unreachable)":                     {{Name: "lb1", Status: "alive"}, {Name: "lb2", Status: "suspect"}},
	} {
		s := &status.Status{Node: "lb1", Cluster: "c", Members: members}
		if got := reasons(s, &status.Instance{Name: "A", Owner: "lb1", State: "MASTER"}); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
