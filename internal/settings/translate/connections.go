package translate

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
)

func endsConnections(c *config.Config, i *config.Instance) bool {
	return *cmp.Or(i.EndConnections, c.Global.EndConnections, new(false))
}

// Connections translates end_connections. It takes the addresses from the settings of the vrrp
// process, which name the interfaces that use_vmac creates.
func Connections(c *config.Config, v *settings.VRRP) (out settings.Connections) {
	enabled := make(map[string]bool, len(c.Instances))
	for _, i := range c.Instances {
		enabled[i.Name] = endsConnections(c, i)
		out.Interfaces = append(out.Interfaces, i.Interface)
	}
	type use struct{ instance, dev string }
	first, ambiguous := make(map[netip.Addr]use, len(v.Instances)), map[netip.Addr]bool{}
	for n, s := range v.Instances {
		r := &v.Router.Instances[n]
		x := settings.EndConnections{Instance: r.Name, Family: int(r.Key.Family), VRID: int(r.Key.VRID), Cloud: s.Cloud, Delivered: s.Delivered}
		for _, a := range slices.Concat(s.VIPs, s.Excluded) {
			ip := a.Prefix.Addr()
			out.Interfaces = append(out.Interfaces, a.Dev)
			if other, seen := first[ip]; !seen {
				first[ip] = use{r.Name, a.Dev}
			} else if other.instance != r.Name && other.dev != a.Dev {
				ambiguous[ip] = true
			}
			if enabled[r.Name] {
				x.Addresses = append(x.Addresses, settings.ConnectionAddress{IP: ip, Dev: a.Dev})
			} else {
				out.Others = append(out.Others, ip)
			}
		}
		if enabled[r.Name] {
			out.Instances = append(out.Instances, x)
		}
	}
	slices.Sort(out.Interfaces)
	out.Interfaces = slices.Compact(out.Interfaces)
	for _, x := range out.Instances {
		for n := range x.Addresses {
			if ambiguous[x.Addresses[n].IP] {
				x.Addresses[n].Scope = x.Instance
			}
		}
	}
	return out
}

// ConnectionsAdvice returns a note if end_connections is set without a mesh.conf, that is, with a
// nil mesh.
func ConnectionsAdvice(c *config.Config, mesh *config.Mesh) []config.Problem {
	at := slices.IndexFunc(c.Instances, func(i *config.Instance) bool { return endsConnections(c, i) })
	if mesh != nil || at < 0 {
		return nil
	}
	i := c.Instances[at]
	return []config.Problem{{
		Pos: i.Pos, Severity: config.Note, Path: "vrrp_instance " + i.Name, Keyword: "end_connections", Code: config.OursOnly,
		Message: "without a cluster, end_connections closes the old holder's sockets but cannot notify its clients",
		Hint:    "create a cluster with `keepmesh cluster invite`",
	}}
}
