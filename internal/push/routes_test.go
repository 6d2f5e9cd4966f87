package push

import (
	"testing"

	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// A node that followed the versions of one cluster may now be in another cluster without versions.
// It then has nothing to wait for.
func TestNodeWaitsOnlyForItsOwnClustersLog(t *testing.T) {
	j := configstore.Journal{Version: 7, Cluster: "old", Revision: 100}
	for _, c := range []struct {
		name, cluster string
		revision      uint64
		want          bool
	}{
		{"just started", "", 0, true},
		{"has read a part", "old", 40, true},
		{"has read only the cluster's name", "old", 0, true},
		{"has read all", "old", 100, false},
		{"another cluster without versions", "new", 0, false},
		{"another cluster with some", "new", 9, false},
	} {
		if got := knewMore(&j, c.cluster, c.revision); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
