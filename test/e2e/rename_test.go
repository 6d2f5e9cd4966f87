package e2e

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A node with a new node_name and the same disk uses the @id lines of its previous name until the
// configuration has the new one.
func TestRenamedNodeReadsItsPreviousLines(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		return edit(t, text, "priority "+wordAfter(text, "priority"), "priority 10\n@n1 priority 250\n@n2 priority 200\n@n3 priority 150\n@new priority 220")
	}})
	f.startAll()
	m := f.node(2)
	f.rewrite(m, "node_name n2", "node_name other")
	f.hasPriority(m, 200)
	f.stop(m.proc)
	f.start(m)
	f.hasPriority(m, 200)
	f.rewrite(m, "node_name other", "node_name new")
	f.hasPriority(m, 220)
}

func (f *fleet) hasPriority(m *member, want int) {
	f.t.Helper()
	f.cluster(f.node(1), "know the priority of "+nodeName(m), func(s *statusOf) bool {
		i := found(s)
		return i != nil && slices.ContainsFunc(i.Peers, func(p status.Peer) bool { return p.Node == nodeName(m) && p.Priority == want })
	})
}
