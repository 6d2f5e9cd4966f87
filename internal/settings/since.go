package settings

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Since returns v without the instances that are unchanged from old, which the receiving process
// still has. A reload usually changes only a few instances. Complete restores the others.
func (v *VRRP) Since(old *VRRP) *VRRP {
	out := *v
	out.Base, out.Same = old.Gen, make([]int, len(v.Instances))
	out.Router.Instances, out.Instances = nil, nil
	var places map[string]int // index plus one by name, built when an instance has moved
	for n := range v.Instances {
		name, at := v.Router.Instances[n].Name, n
		if n >= len(old.Instances) || old.Router.Instances[n].Name != name {
			if places == nil {
				places = make(map[string]int, len(old.Instances))
				for i := range old.Instances {
					places[old.Router.Instances[i].Name] = i + 1
				}
			}
			at = places[name] - 1
		}
		if at >= 0 && v.Router.Instances[n].Equal(&old.Router.Instances[at]) && v.Instances[n].equal(old.Instances[at]) {
			out.Same[n] = at + 1
			continue
		}
		out.Router.Instances = append(out.Router.Instances, v.Router.Instances[n])
		out.Instances = append(out.Instances, v.Instances[n])
	}
	return &out
}

// Complete reverses Since and must be called only once. Same keeps its value and tells which
// instances came from old. Complete fails if old is not the base generation.
func (v *VRRP) Complete(old *VRRP) error {
	if v.Same == nil {
		return nil
	}
	if old.Gen != v.Base {
		return fmt.Errorf("generation %d is running, not %d", old.Gen, v.Base)
	}
	routers, instances := make([]vrrp.InstanceConfig, len(v.Same)), make([]*Instance, len(v.Same))
	sent := 0
	for n, place := range v.Same {
		if place > len(old.Instances) {
			return fmt.Errorf("generation %d has %d instances, not %d", old.Gen, len(old.Instances), place)
		}
		if place > 0 {
			routers[n], instances[n] = old.Router.Instances[place-1], old.Instances[place-1]
			continue
		}
		routers[n], instances[n] = v.Router.Instances[sent], v.Instances[sent]
		sent++
	}
	v.Router.Instances, v.Instances = routers, instances
	return nil
}

// equal reports whether two instances are identical. It runs for every instance at each reload, so
// it avoids reflection for the common fields.
func (i *Instance) equal(o *Instance) bool {
	return i.Fault == o.Fault && i.PacketSettings.Same(&o.PacketSettings) && (i.HMAC == o.HMAC || reflect.DeepEqual(i.HMAC, o.HMAC)) &&
		slices.Equal(i.VIPs, o.VIPs) && slices.Equal(i.Excluded, o.Excluded) && slices.Equal(i.Rules, o.Rules) &&
		slices.EqualFunc(i.Routes, o.Routes, func(a, b netif.Route) bool { return reflect.DeepEqual(a, b) }) &&
		i.Base == o.Base && i.ExtraIf == o.ExtraIf && i.ExtraIfAll == o.ExtraIfAll && i.NoAccept == o.NoAccept &&
		slices.Equal(i.Virtuals, o.Virtuals) && i.VirtualSource == o.VirtualSource && slices.Equal(i.WatchLinks, o.WatchLinks) &&
		i.Loose.equal(&o.Loose) && i.YieldLost == o.YieldLost && i.TrackSrc == o.TrackSrc && i.LANProbe == o.LANProbe && i.Cloud == o.Cloud &&
		i.Policy == o.Policy && i.Speed == o.Speed && i.CloudSpeed == o.CloudSpeed && i.Scripts == o.Scripts && i.Delivered == o.Delivered && i.Pool == o.Pool
}

func (p *Places) equal(o *Places) bool {
	return slices.Equal(p.Addresses, o.Addresses) && slices.Equal(p.Routes, o.Routes) && slices.Equal(p.Rules, o.Rules)
}

// SameButText reports whether only the configuration text has changed since old, and nothing
// depends on the text or the reload itself. LVS, SNMP, D-Bus and fifo_write_vrrp_states_on_reload
// do. The addresses in Connections count only if an instance has or had end_connections.
func (c *Control) SameButText(old *Control) bool {
	now, before := *c, *old
	now.Gen, now.Bundle, now.Altered, now.InForce = before.Gen, before.Bundle, before.Altered, before.InForce
	if len(now.Connections.Instances) == 0 && len(before.Connections.Instances) == 0 {
		now.Connections = before.Connections
	}
	return !c.LVS.Wanted && !c.SNMP.Wanted() && !c.DBus.On && !c.StatesOnReload && reflect.DeepEqual(&now, &before)
}

// Inherit marks the instances that take over the name or an address of another virtual router of the
// previous settings, so that they continue in its state.
func (v *VRRP) Inherit(former *VRRP) {
	keys, owners := map[string]vrrp.Key{}, map[netip.Addr][]vrrp.Key{}
	for n := range former.Router.Instances {
		x := &former.Router.Instances[n]
		keys[x.Name] = x.Key
		for _, a := range former.Instances[n].Addresses() {
			owners[a.Prefix.Addr()] = append(owners[a.Prefix.Addr()], x.Key)
		}
	}
	for n := range v.Router.Instances {
		x := &v.Router.Instances[n]
		key, was := keys[x.Name]
		x.Heir = was && key != x.Key || slices.ContainsFunc(v.Instances[n].Addresses(), func(a netif.Address) bool {
			had := owners[a.Prefix.Addr()]
			return len(had) > 0 && !slices.Contains(had, x.Key)
		})
	}
}
