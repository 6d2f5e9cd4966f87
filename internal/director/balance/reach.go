package balance

import (
	"slices"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/share"
	"github.com/keepmesh/keepmesh/internal/director/ranking"
	"github.com/keepmesh/keepmesh/lvs"
)

// Reach returns which real servers this node and its live peers reach by their own checks. The loop
// must not call it.
func (b *Balancer) Reach() (peers []string, services []ranking.Service) {
	b.do(func() {
		if b.share.board == nil {
			return
		}
		peers = b.share.board.Peers()
		if b.started && len(peers) > 0 {
			services = b.reachedServices(append([]string{b.share.self}, peers...))
		}
	})
	return peers, services
}

func (b *Balancer) reachedServices(nodes []string) (out []ranking.Service) {
	numbers, planned := b.numbers(), b.planner.Status()
	for i := range planned {
		v := &planned[i]
		service := ranking.Service{ID: v.Config.ID}
		for _, key := range v.Services {
			service.Instances = append(service.Instances, b.instancesOf(key)...)
		}
		slices.Sort(service.Instances)
		service.Instances = slices.Compact(service.Instances)
		for j := range v.Reals {
			if !couldTakeClients(&v.Reals[j]) {
				continue
			}
			server := ranking.Server{Results: make([]ranking.Result, len(nodes))}
			for k := range b.plan.made.Virtual[i].Model.RealServers[j].Checkers {
				if n, ok := numbers[owner{int32(i), int32(j), int32(k)}]; ok {
					b.addResults(&server, n, nodes)
				}
			}
			service.Servers = append(service.Servers, server)
		}
		out = append(out, service)
	}
	return out
}

// couldTakeClients reports whether a real server would get new clients if its checks passed.
func couldTakeClients(r *lvs.RealStatus) bool { return !r.Draining && r.Config.Weight > 0 }

// addResults adds the nodes' results for one of a server's checks. The first node is this one.
func (b *Balancer) addResults(server *ranking.Server, n checks.Number, nodes []string) {
	id := b.share.ids[n]
	server.ID = max(server.ID, uint64(share.IDOf(b.slots[n].id))) // unlike id, it does not depend on the peers
	if state, ok := b.machine.State(n); ok {
		server.Confirm = max(server.Confirm, confirmTime(&state, b.slots[n].target))
	}
	for at, node := range nodes {
		found, isKnown := b.share.board.ResultOf(node, id)
		isDue := at == 0 && b.slots[n].target != nil && !b.slots[n].elsewhere
		server.Results[at] = max(server.Results[at], reachOf(found, isKnown, isDue))
	}
}

// reachOf converts a node's result of a check. isDue is set if the node is meant to run it.
func reachOf(found share.Result, isKnown, isDue bool) ranking.Result {
	switch {
	case found.Up:
		return ranking.Reached
	case found.Ran, !isKnown:
		return ranking.Missed
	case isDue && !found.Unable:
		return ranking.Pending
	}
	return ranking.Unchecked
}
