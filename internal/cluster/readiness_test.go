package cluster

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestWitnessExpectsOnlyLeasesOnThePeerLink(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		identity := newWorld(t, "voter").nodes[0].mgr.Member().id
		self, _ := nodeID(identity.UUID())
		for _, c := range []struct {
			role                     config.Role
			votes, isLeased, expects bool
		}{
			{role: config.Voter, expects: true},
			{role: config.Witness, votes: true, isLeased: true, expects: true},
			{role: config.Witness, votes: true},
			{role: config.Witness, isLeased: true},
		} {
			m := &Member{id: identity, cfg: &host.SessionConfig{Role: c.role}}
			if c.votes {
				m.voters.set.Store(&lease.Set{Voters: []lease.NodeID{self}})
			}
			holder := &mesh.Node{Digest: mesh.Digest{Instances: []mesh.Instance{{State: "MASTER", Leased: c.isLeased}}}}
			if got := m.ExpectsPeerLinkFrom(holder); got != c.expects {
				t.Errorf("%+v: got %t", c, got)
			}
		}
	})
}
