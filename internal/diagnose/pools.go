package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/spread"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func (r *router) poolUnit() *status.PoolUnit {
	for _, v := range append([]*view{r.first}, r.views...) {
		if v != nil && v.inst.Pool != nil {
			return &status.PoolUnit{Name: v.inst.Pool.Name, Unit: v.inst.Pool.Unit, Heir: phrase.Either(v == r.first, v.inst.Pool.Heir, "")}
		}
	}
	return nil
}

func collectPools(s *status.Status, in *Input) {
	units := map[string]map[string]*status.Instance{} // by pool and unit, one of its instances
	for n := range s.Instances {
		if i := &s.Instances[n]; i.Pool != nil {
			if units[i.Pool.Name] == nil {
				units[i.Pool.Name] = map[string]*status.Instance{}
				s.Pools = append(s.Pools, status.Pool{Name: i.Pool.Name, Nodes: []status.PoolNode{}})
			}
			units[i.Pool.Name][i.Pool.Unit] = i
		}
	}
	if len(s.Pools) == 0 {
		return
	}
	reports := slices.DeleteFunc(append([]status.Node{in.Self}, in.Others...), func(n status.Node) bool { return !n.Live })
	slices.SortFunc(reports, func(a, b status.Node) int { return cmp.Compare(a.Name, b.Name) })
	nodes := make([]spread.Node, len(reports))
	for n := range reports {
		nodes[n] = spread.NodeOf(reports[n].Name, reports[n].Instances)
	}
	for k := range s.Pools {
		p := &s.Pools[k]
		var shares []int
		shares, p.Moves = spread.Preview(nodes, p.Name)
		for n, node := range nodes {
			held, has := 0, false
			for _, u := range node.Units {
				has, held = has || u.Pool == p.Name, held+phrase.Bit(u.Pool == p.Name && u.Holds)
			}
			if has {
				p.Nodes = append(p.Nodes, status.PoolNode{Node: node.Name, Weight: node.Weight, Held: held, Share: shares[n]})
			}
			if held < shares[n] && p.Uneven == "" {
				p.Uneven = awaitsShare(&reports[n], p.Name)
			}
		}
		p.Units, p.MaxAfterLoss = len(units[p.Name]), maxAfterLoss(p, units[p.Name])
		summarisePool(s, p)
	}
}

// awaitsShare says why a node has less than its share of a pool.
func awaitsShare(n *status.Node, pool string) string {
	var wait int64
	var manual, ready bool
	for k := range n.Instances {
		if i := &n.Instances[k]; i.Pool != nil && i.Pool.Name == pool && i.IsBackup() {
			ready, manual = ready || i.Pool.Ready, manual || i.Pool.Manual
			if w := i.Pool.WaitMS; w > 0 && (wait == 0 || w < wait) {
				wait = w
			}
		}
	}
	switch {
	case startupDelay(n) > 0:
		return n.Name + " gets no share until its startup delay ends"
	case !ready && manual && wait == 0:
		return n.Name + " waits for its share because of nopreempt; run `keepmesh rebalance`"
	case n.Config.Trial:
		return n.Name + " gets its share after the configuration push"
	case !ready && wait > 0:
		return fmt.Sprintf("%s gets its share in %s", n.Name, phrase.Age(time.Duration(wait)*time.Millisecond))
	}
	return n.Name + " is requesting its share"
}

func maxAfterLoss(p *status.Pool, units map[string]*status.Instance) (most int) {
	inherited := map[[2]string]int{} // by holder and successor
	for _, i := range units {
		if i.Failover == nil || i.Failover.Successor == "" {
			return 0
		}
		inherited[[2]string{i.Owner, i.Failover.Successor}]++
	}
	for pair, count := range inherited {
		most = max(most, p.Held(pair[0]), p.Held(pair[1])+count)
	}
	return most
}
