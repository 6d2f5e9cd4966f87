package balance

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lvs"
)

// Balanced returns the services behind the addresses of each instance, as clients see them. It does not
// depend on the kernel, on checks or on the names of groups, so that nodes can compare it. It must be
// called before Commit.
func (p *Plan) Balanced() status.Balanced {
	out := status.Balanced{}
	for n := range p.made.Config.VirtualServers {
		v := &p.made.Config.VirtualServers[n]
		if len(v.Reals) == 0 {
			continue
		}
		for _, t := range v.Targets {
			p.eachService(v.Protocol, t, func(instance string, service lvs.Key) {
				if out[instance] == nil {
					out[instance] = map[string]string{}
				}
				out[instance][serviceText(service)] = p.made.Virtual[n].Name
			})
		}
	}
	return out
}

// eachService calls f for each service of a target whose packets an instance brings to its holder.
func (p *Plan) eachService(protocol lvs.Protocol, t lvs.Target, f func(instance string, service lvs.Key)) {
	byAddress := p.instancesByAddress()
	inRange := func(first, last netip.Addr, port uint16) {
		for a := first; a.IsValid() && (a == first || a.Compare(last) <= 0); a = a.Next() {
			if instance := byAddress[a]; instance != "" {
				f(instance, lvs.Key{Protocol: protocol, Addr: a, Port: port})
			}
		}
	}
	if t.FWMark == 0 {
		inRange(t.First, t.Last, t.Port)
		return
	}
	isOwnMark := false // nftables_ipvs numbers its marks differently on each node
	for _, m := range p.made.Marks {
		if m.Mark == t.FWMark {
			isOwnMark = true
			inRange(m.First, m.Last, m.Port)
		}
	}
	if isOwnMark {
		return
	}
	// The addresses of another program's mark are unknown, as in instancesOf.
	sync := p.made.Config.Sync
	for _, i := range p.setup.Model.Instances {
		if sync == nil || sync.Instance == "" || sync.Instance == i.Name {
			f(i.Name, lvs.Key{FWMark: t.FWMark, Family: t.Family})
		}
	}
}
