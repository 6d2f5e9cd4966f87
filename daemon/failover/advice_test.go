package failover

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func holderWithUnfitBackup(priority int) *status.Status {
	backup := status.Peer{Node: "lb2", State: "BACKUP", Live: true, Priority: 100, NoSpare: "vrrp_strict drops the traffic on lb2"}
	i := status.Instance{Name: "VI_1", Held: status.ByOne, Owner: "lb1", State: "MASTER", Place: 1, Priority: priority, Peers: []status.Peer{backup}}
	return &status.Status{Node: "lb1", Cluster: "edge", Instances: []status.Instance{i}}
}

func TestForceIsAdvisedOnlyIfItIsAccepted(t *testing.T) {
	for _, priority := range []int{150, 255} {
		for _, to := range []string{"", "lb2"} {
			s := holderWithUnfitBackup(priority)
			_, refusal := New(s, "VI_1", to, false)
			_, forced := New(s, "VI_1", to, true)
			if (forced == nil) != (priority == 150) || refusal == nil || strings.Contains(refusal.Error(), "--force") != (forced == nil) {
				t.Errorf("priority %d, to %q: got %v, and with --force %v", priority, to, refusal, forced)
			}
		}
	}
}

func TestFailoverWithoutACluster(t *testing.T) {
	s := holderWithUnfitBackup(150)
	s.Cluster, s.Instances[0].Peers = "", nil
	if _, err := New(s, "VI_1", "", false); err == nil || !strings.Contains(err.Error(), "not in a cluster") || !strings.Contains(err.Error(), "cluster invite") {
		t.Errorf("got %v", err)
	}
}
