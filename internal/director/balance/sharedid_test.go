package balance

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/director/ranking"
)

func TestChecksFromDifferentSourcesAreCompared(t *testing.T) {
	t.Parallel()
	a, b := newRig(t), newRig(t)
	text := service(newServer(t).checked())
	a.load(strings.Replace(text, "_CHECK {", "_CHECK {\nbindto 127.0.0.2", 1))
	b.load(strings.Replace(text, "_CHECK {", "_CHECK {\nbindto 127.0.0.3", 1))
	resultsAt := func(r *rig, self string, peer *rig) []ranking.Result {
		peer.mu.Lock()
		found := maps.Clone(peer.found)
		peer.mu.Unlock()
		r.Mesh(&Cluster{Self: self, Others: []ClusterNode{{Name: "peer", Found: found}}})
		_, services := r.Reach()
		return services[0].Servers[0].Results
	}
	var got []ranking.Result
	a.eventually("both nodes to see both results", func() bool {
		got = slices.Concat(resultsAt(a, "lb1", b), resultsAt(b, "lb2", a))
		return slices.Max(got) == ranking.Reached
	}, func() any { return got })
}
