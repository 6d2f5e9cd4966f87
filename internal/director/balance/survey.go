package balance

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// survey is a copy of the loop's state, so that the slow queries of the kernel can run outside the
// loop. Its slices are parallel to the virtual servers.
type survey struct {
	status.LVS
	planned  []lvs.VirtualStatus
	holdings [][]holding // by virtual server and service; never heldIfLocal
	// addresses has the first address of each target, also if nftables_ipvs has replaced it by a mark.
	addresses [][]netip.Addr

	kernel           ipvs.Kernel        // nil without IPVS
	local            func() localRoutes // read once, when needed; empty if inOtherNamespace
	inOtherNamespace bool               // net_namespace_ipvs is set
	syncFollowsVRRP  bool               // the backup sync daemon runs only on a backup
	templatesSurvive bool               // a drain could not end its server's persistence templates
	keepsConnections bool
	removals         []removal // those of services that this node may hold
}

// survey returns the state of all servers without their connections. The loop must not call it.
func (b *Balancer) survey() *survey {
	s := &survey{Kernel: status.KernelOK, VirtualServers: []status.VirtualServer{}}
	b.do(func() {
		if s.planned = b.report(&s.LVS); len(s.planned) > 0 {
			b.copyState(s)
		}
	})
	s.Clock = time.Now()
	s.local = sync.OnceValue(func() localRoutes {
		if s.inOtherNamespace {
			return nil
		}
		routes, err := readLocalRoutes()
		if err != nil {
			b.log.Debug("cannot list the addresses of this host", "err", err)
		}
		return routes
	})
	for i, list := range s.holdings {
		for k := range list {
			if list[k] == heldIfLocal {
				list[k] = notHeld
				if s.inOtherNamespace || s.local().has(s.planned[i].Services[k].Addr) {
					list[k] = held
				}
			}
		}
		s.VirtualServers[i].Held = slices.Contains(list, held)
	}
	return s
}

func (b *Balancer) copyState(s *survey) {
	if b.table.absent == nil {
		s.kernel = b.table.kernel
	}
	sync := b.plan.made.Config.Sync
	s.syncFollowsVRRP = sync != nil && sync.Instance != ""
	s.inOtherNamespace = b.plan.setup.Model.Global.IPVSNamespace() != ""
	s.templatesSurvive = b.sysctls.failure != nil
	s.keepsConnections = b.plan.setup.KeepsConnections
	s.removals = slices.DeleteFunc(slices.Clone(b.removals), func(r removal) bool {
		return b.holdingOf(r.service, b.instancesOf(r.service)) == notHeld
	})
	s.Holds = slices.DeleteFunc(b.runningInstances(), func(name string) bool { return !b.master[name] })
	for i := range s.planned {
		var holdings []holding
		var all []string
		for _, service := range s.planned[i].Services {
			instances := b.instancesOf(service)
			holdings = append(holdings, b.holdingOf(service, instances))
			all = append(all, instances...)
		}
		slices.Sort(all)
		s.VirtualServers[i].Instances = slices.Compact(all)
		s.holdings = append(s.holdings, holdings)
		s.addresses = append(s.addresses, b.addressesOf(s.planned[i].Config))
	}
}

// addressesOf returns the first address of each of a virtual server's targets.
func (b *Balancer) addressesOf(v *lvs.VirtualServer) (out []netip.Addr) {
	for _, t := range v.Targets {
		if t.FWMark == 0 {
			out = append(out, t.First)
			continue
		}
		for _, m := range b.plan.made.Marks {
			if m.Mark == t.FWMark {
				out = append(out, m.First)
			}
		}
	}
	return out
}
