package control

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/spreader"
	"github.com/keepmesh/keepmesh/mesh"
)

// gossipService publishes this node's instances after each snapshot, with the node-wide fields that
// have a fixed place in the digest. New features use Host.Publish instead.
type gossipService struct {
	p        *process
	manager  *cluster.Manager
	clouds   *cloud.Service
	operator *operatorService
	pools    *spreader.Service
}

func (s *gossipService) service() host.Service {
	return host.Service{Name: "gossip", HandOver: host.Rebuilt, Snapshot: s.publish}
}

func (s *gossipService) publish(snap *ipc.Snapshot) {
	s.manager.NoteSources(snap)
	m := s.p.mesh()
	if m == nil {
		return
	}
	node := mesh.Wire{Cloud: s.clouds.Ends()}
	if now, _ := s.operator.Now(); now != nil {
		node.Maintenance = &mesh.Maintenance{Since: now.Since, Until: now.Until, Reason: now.Reason, Strict: now.Strict}
	}
	node.MACs, node.OtherMACs = m.scanner.GossipedMACs()
	m.PublishState(withStartupVerdicts(snap), node, m.scanner.UnreachableMask, s.pools.Gossip)
}

// startingVerdict is the gossiped verdict of a backup in its startup delay.
const startingVerdict = "starting"

// withStartupVerdicts returns the snapshot to gossip. Pools, pushes and last resorts hand addresses
// only to backups without a verdict, and a node in its startup delay would ignore the resignation.
func withStartupVerdicts(snap *ipc.Snapshot) *ipc.Snapshot {
	if snap.StartupDelayMS == 0 {
		return snap
	}
	out := *snap
	out.Instances = slices.Clone(snap.Instances)
	for n := range out.Instances {
		if i := &out.Instances[n]; i.IsBackup() {
			i.Verdict = cmp.Or(i.Verdict, startingVerdict)
		}
	}
	return &out
}
