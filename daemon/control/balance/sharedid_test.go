package balance

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/checks/share"
	"github.com/keepmesh/keepmesh/daemon/core/reach"
	"github.com/keepmesh/keepmesh/daemon/translate"
)

func TestChecksFromDifferentSourcesAreCompared(t *testing.T) {
	t.Parallel()
	a, b := newRig(t), newRig(t)
	text := service(newServer(t).checked())
	a.load(strings.Replace(text, "_CHECK {", "_CHECK {\nbindto 127.0.0.2", 1))
	b.load(strings.Replace(text, "_CHECK {", "_CHECK {\nbindto 127.0.0.3", 1))
	var idsOfB map[string]string
	b.do(func() { idsOfB = translate.LocalCheckIDs(b.plan.setup.Model) })
	resultsAt := func(r *rig, self string, peer *rig, oldIDs map[string]string) []reach.Result {
		peer.mu.Lock()
		found := maps.Clone(peer.found)
		peer.mu.Unlock()
		r.Mesh(&Cluster{Self: self, Others: []ClusterNode{{Name: "peer", Found: found}}, OldIDs: oldIDs})
		_, services := r.Reach()
		return services[0].Servers[0].Results
	}
	// With an empty map a node uses its local IDs, as one before capability 11 does.
	for _, step := range []struct {
		what     string
		atA, atB map[string]string
	}{{"beside an old node", idsOfB, map[string]string{}}, {"after its upgrade", nil, nil}} {
		var got []reach.Result
		a.eventually("both nodes to see both results "+step.what, func() bool {
			got = slices.Concat(resultsAt(a, "lb1", b, step.atA), resultsAt(b, "lb2", a, step.atB))
			return slices.Max(got) == reach.Reached
		}, func() any { return got })
	}
}

func TestAgreedCheckKeepsItsIDBesideAnOldNode(t *testing.T) {
	s := sharing{oldIDs: map[string]string{"shared": "theirs"}}
	if s.idOf(&slot{id: "own", sharedID: "shared"}, true) != share.IDOf("own") {
		t.Error("the check has changed its ID before all nodes are upgraded")
	}
}
