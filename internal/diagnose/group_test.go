package diagnose

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func grouping(name, state string, version uint64, instances ...string) status.Node {
	n := status.Node{Name: name, Live: true, Config: status.Config{Version: version}, Groups: []ipc.GroupStatus{{Name: "G", Members: instances}}}
	for _, i := range instances {
		n.Instances = append(n.Instances, ipc.InstanceStatus{Name: i, State: state, Policy: "availability"})
	}
	return n
}

func TestSyncGroupsAreOneForAllNodes(t *testing.T) {
	a, b, c := grouping("a", "MASTER", 3, "in", "out"), grouping("b", "BACKUP", 3, "out", "in"), grouping("c", "BACKUP", 0, "in")
	shared := ShareGroups([]status.Node{a, b, c}, 3)
	want := []SharedGroup{{Name: "G", Instances: []string{"in", "out"}, Nodes: []string{"a", "b"}, Policy: "availability", Holder: "a", Version: 3}}
	if diff := cmp.Diff(want, shared); diff != "" {
		t.Errorf("shared groups (-want +got):\n%s", diff)
	}
	witness := status.Node{Name: "w", Live: true}
	got := Assemble(Input{Self: witness, Others: []status.Node{a, b, c}, Groups: shared}).Groups
	if len(got) != 1 || got[0].Holder != "a" || got[0].Policy != "availability" || len(got[0].Differs) != 1 || got[0].Differs[0] != (status.GroupDifference{Node: "c", What: "lacks out"}) {
		t.Errorf("from a witness it is %+v", got)
	}
}

// The holder recorded in the log is as old as the last quorum.
func TestGroupHolderComesFromCurrentReports(t *testing.T) {
	shared := []SharedGroup{{Name: "G", Instances: []string{"in", "out"}, Nodes: []string{"a", "b"}, Holder: "b"}}
	for name, c := range map[string]struct {
		state  string // the state on node a
		change func(b *status.Node)
		want   string
	}{
		"it holds all":             {"BACKUP", func(*status.Node) {}, "b"},
		"one instance is in FAULT": {"BACKUP", func(b *status.Node) { b.Instances[0].State = "FAULT" }, ""},
		"it is dead":               {"FAULT", func(b *status.Node) { b.Live = false }, ""},
		"it is stalled":            {"FAULT", func(b *status.Node) { b.VRRPSilent = true }, ""},
		"another one has it":       {"MASTER", func(b *status.Node) { b.VRRPSilent = true }, "a"},
	} {
		b := grouping("b", "MASTER", 0, "in", "out")
		c.change(&b)
		if got := Assemble(Input{Self: grouping("a", c.state, 0, "in", "out"), Others: []status.Node{b}, Groups: shared}).Groups[0].Holder; got != c.want {
			t.Errorf("%s: %q holds the group, not %q", name, got, c.want)
		}
	}
}

func TestGroupIsCompleteOnANodeWithOtherInstanceNames(t *testing.T) {
	a, b := grouping("a", "MASTER", 0, "in", "out"), grouping("b", "BACKUP", 0, "lan", "out")
	for _, n := range []status.Node{a, b} {
		n.Instances[0].VRID, n.Instances[0].VIPs = 1, []string{"10.0.0.1/24"}
		n.Instances[1].VRID, n.Instances[1].VIPs = 2, []string{"10.1.0.1/24"}
	}
	shared := ShareGroups([]status.Node{a, b}, 0)
	if len(shared[0].Nodes) != 2 || shared[0].Holder != "a" {
		t.Errorf("the shared group is %+v", shared[0])
	}
	if got := Assemble(Input{Self: b, Others: []status.Node{a}, Groups: shared}).Groups[0]; got.Holder != "a" || len(got.Differs) > 0 {
		t.Errorf("status has %+v", got)
	}
}
