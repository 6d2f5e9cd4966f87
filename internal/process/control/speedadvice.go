package control

import (
	"context"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// speedWarnings returns the warnings of a plan whose failover_speed does not fit this node or cluster.
func (p *process) speedWarnings(m *cluster.Member, c *config.Config, agreed *config.Mesh) []config.Problem {
	view := m.Gossip().View()
	self := sync.OnceValue(func() *status.Node {
		n := p.nodeStatus(context.Background())
		if len(n.Voters) > 0 {
			return &n
		}
		for _, s := range m.Raft().Status().Servers { // no lease is in use yet, but gossip has measured too
			if voter, known := view.Find(s.UUID); known && s.Voter {
				n.Voters = append(n.Voters, ipc.VoterState{Node: voter.Name, TripMS: voter.RTT.Milliseconds()})
			}
		}
		return &n
	})
	return translate.SpeedWarnings(c, agreed, func(speed timing.Speed, interval, limit time.Duration, leased bool) []string {
		switch {
		case !leased && !cluster.IsPair(&view):
			return []string{"failover_speed " + string(speed) + " has no effect without fencing_policy quorum, because the cluster has more than two nodes"}
		case speed == timing.SpeedQuick:
			return nil
		}
		return diagnose.SpeedMisfits(self(), speed, interval, limit, leased)
	})
}
