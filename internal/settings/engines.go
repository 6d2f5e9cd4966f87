package settings

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Leases reports whether the instance needs a lease from a majority of the voters.
func (i *Instance) Leases() bool { return i.Policy == config.PolicyQuorum && i.Fault == "" }

// leased returns the addresses for which the instance needs a lease, if any. The same link-local
// address may exist on several LANs, so link-local addresses count only if there are no others.
func (i *Instance) leased() (out []netip.Addr) {
	if !i.Leases() {
		return nil
	}
	for _, a := range i.Addresses() {
		out = append(out, a.Prefix.Addr())
	}
	if wide := slices.DeleteFunc(slices.Clone(out), netip.Addr.IsLinkLocalUnicast); len(wide) > 0 {
		return wide
	}
	return out
}

// Packets returns the speaker's settings for the instance, without the auth_hmac keys.
func (i *Instance) Packets(key vrrp.Key) *fencing.Settings {
	out := &fencing.Settings{
		PacketSettings: i.PacketSettings, Routed: i.Base == "",
		LANProbe: veto.ProbeMode(i.LANProbe),
		Leased:   i.leased(),
		Speed:    timing.Speed(i.Speed),
		Scripts:  i.Scripts,
		Pooled:   i.Pool.Name != "",
	}
	for _, a := range i.VIPs {
		out.VIPs = append(out.VIPs, a.Prefix.Addr())
		if a.Dev == key.Interface {
			out.OnLAN = append(out.OnLAN, a.Prefix.Addr())
		}
	}
	for _, a := range i.Addresses() {
		out.Own = append(out.Own, lanprobe.OwnAddress{Dev: a.Dev, Addr: a.Prefix.Addr()})
	}
	out.VirtualMAC = slices.ContainsFunc(i.Virtuals, func(v netif.Virtual) bool { return v.MAC == netif.VirtualMAC(key.VRID, key.Family == 6) })
	return out
}

// Want returns the kernel objects of the instance while it holds. An address owner and an instance
// that stays in FAULT do not touch objects that they have never held, because those may belong to
// the interface or to another instance.
func (i *Instance) Want(cfg *vrrp.InstanceConfig) plan.Want {
	return plan.Want{
		Addresses: i.Addresses(), Routes: i.Routes, Rules: i.Rules, Loose: plan.Places(i.Loose),
		Home: i.Base, SparesOwn: true, Untouched: cfg.Priority == vrrp.Owner || cfg.Key.FaultOnly != "", Leased: i.leased(),
	}
}
