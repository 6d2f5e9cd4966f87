package e2e

import (
	"os"
	"strings"
	"testing"
)

// A clone of a voter starts while the original runs, and the network is partitioned with one of
// them on each side. The clone has no vote, even after the original has restarted, so the side with
// two of the three voters keeps the address. Later the original moves to another host and votes
// there.
func TestCopiedVoterHasNoVote(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum("")})
	f.startAll()
	copied := f.add(4)
	f.inherits(copied, f.node(2))
	f.start(copied)
	f.off(copied, "is a copy of the one on the node at 10.7.0.2")
	f.stop(f.node(2).proc)
	f.start(f.node(2))
	f.nodes = f.nodes[:3]
	f.joined()
	f.nodes = append(f.nodes, copied)
	r := f.measured("halves with a copy and its original", func() {
		faults := []func(){}
		for _, pair := range [][2]int{{1, 3}, {2, 3}, {1, 4}, {2, 4}} {
			x := f.cut(pair[0], pair[1])
			faults = append(faults, func() { f.heal(x) })
		}
		f.off(copied, "is currently off")
		f.holds(fleetVIP, "n1")
		for _, heal := range faults {
			heal()
		}
	})
	f.singleHolder(r, 0)
	f.neverUnheld(r, "the address moved")
	f.stop(copied.proc)
	f.stop(f.node(2).proc)
	f.nodes = f.nodes[:3]
	moved := f.add(5)
	f.inherits(moved, f.node(2))
	moved.mesh = edit(t, moved.mesh, "node_name n5", "node_name n2")
	f.start(moved)
	f.cluster(f.node(1), "count the moved voter", func(s *statusOf) bool {
		return s.Quorum.FailureTolerance == 1 && memberStatus(s, "n2") == "alive"
	})
}

// inherits copies the data_dir of from to m.
func (f *fleet) inherits(m, from *member) {
	f.t.Helper()
	source, err := from.Outside("/var/lib/keepmesh")
	if err != nil {
		f.t.Fatal(err)
	}
	target, err := m.Outside("/var/lib/keepmesh")
	if err == nil {
		err = os.RemoveAll(target)
	}
	if err == nil {
		err = os.CopyFS(target, os.DirFS(source))
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// off waits until a node reports why it is not part of the mesh.
func (f *fleet) off(m *member, why string) {
	f.t.Helper()
	f.cluster(m, "report that its data_dir "+why, func(s *statusOf) bool { return strings.Contains(s.Quorum.State, why) })
}
