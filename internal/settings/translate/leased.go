package translate

import (
	"fmt"
	"net/netip"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// LeasedAddresses returns all virtual addresses of a configuration, and whether each needs a lease.
func LeasedAddresses(c *config.Config, mesh *config.Mesh) map[netip.Addr]bool {
	if mesh != nil && mesh.Standalone { // the mode is this node's alone, and the others still rely on leases
		fenced := *mesh
		fenced.Standalone = false
		mesh = &fenced
	}
	t := newTranslator(c, mesh, &Machine{})
	out := map[netip.Addr]bool{}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			out[a.Prefix.Addr()] = out[a.Prefix.Addr()] || t.policy(i) == config.PolicyQuorum
		}
	}
	return out
}

// Policies returns where the instances of a configuration get their fencing policy from.
func Policies(c *config.Config) (out settings.Policies) {
	under := func(policy string) *translator {
		return newTranslator(c, &config.Mesh{Fencing: config.MeshFencing{Policy: policy}}, &Machine{})
	}
	open, fenced := under(config.PolicyAvailability), under(config.PolicyQuorum)
	for _, i := range c.Instances {
		out.NamesQuorum = out.NamesQuorum || open.policy(i) == config.PolicyQuorum
		out.HasUnnamed = out.HasUnnamed || open.policy(i) != fenced.policy(i)
	}
	return out
}

// LeaseAdvice returns a warning at the first instance whose addresses exceed what the voters can promise.
func LeaseAdvice(c *config.Config, mesh *config.Mesh) []config.Problem {
	t := newTranslator(c, mesh, &Machine{})
	count := 0
	for _, i := range c.Instances {
		if t.policy(i) != config.PolicyQuorum {
			continue
		}
		for range i.Addresses() {
			count++
		}
		if count > lease.MaxAddresses {
			return []config.Problem{{
				Pos: i.Pos, Severity: config.Warning, Path: "vrrp_instance " + i.Name, Keyword: "fencing_policy", Code: config.OursOnly,
				Message: fmt.Sprintf("quorum serves at most %d addresses in a cluster, so some instances would get no holder", lease.MaxAddresses),
				Hint:    "use fencing_policy availability for some instances, or move them to another cluster",
			}}
		}
	}
	return nil
}
