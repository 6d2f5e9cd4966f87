package vrrpd

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A reload can give an address to another instance, as when instances are merged, split or get
// another VRID. In a mesh, an address that this node holds then stays in the kernel, and keeps its
// lease. The notify scripts of whatever ends are told who continues.

// transfers is what the instances of a reload take over from the running ones.
type transfers struct {
	list []vrrp.Transfer
	// gains has an entry for each instance that keeps holding addresses of another.
	gains map[vrrp.InstanceID]takenOver
	// successors has an instance that keeps holding addresses of each of these.
	successors map[vrrp.InstanceID]vrrp.InstanceID
}

// takenOver is what one instance keeps holding for others.
type takenOver struct {
	leased   []netip.Addr // the addresses whose leases stay valid
	leaseEnd vrrp.Instant // the earliest end of those leases; 0 if there is none
}

// takeOver limits the instance's lease to that of the addresses that it takes over, and describes the
// instance to the planner.
func (i *instance) takeOver(t takenOver) plan.Owner {
	i.leased = vrrp.Earliest(i.leased, t.leaseEnd)
	owner := i.owner()
	owner.Holds, owner.Covered = i.continues, t.leased
	return owner
}

// onLAN identifies an address. A link-local one may repeat on other interfaces.
type onLAN struct {
	address netip.Addr
	dev     string
}

func addressesOf(set *settings.Instance) (out []onLAN) {
	for _, a := range set.Addresses() {
		x := onLAN{address: a.Prefix.Addr()}
		if x.address.IsLinkLocalUnicast() {
			x.dev = set.Base
		}
		out = append(out, x)
	}
	return out
}

// findTransfers compares a configuration with the running one. Without a mesh it finds nothing, so
// that a reload behaves as keepalived's does.
func (p *process) findTransfers(o *preparedConfig) transfers {
	t := transfers{gains: map[vrrp.InstanceID]takenOver{}, successors: map[vrrp.InstanceID]vrrp.InstanceID{}}
	if !p.started || o.cfg.VotesFile == "" {
		return t
	}
	givers := p.givers(o)
	if len(givers) == 0 {
		return t
	}
	contested, now := p.contested(o, givers), speaker.Now()
	for n, id := range o.plan.IDs {
		cfg, set, kept := &o.cfg.Router.Instances[n], o.cfg.Instances[n], p.lookup(id)
		var from []*instance
		var gain takenOver
		for _, a := range addressesOf(set) {
			giver := givers[a]
			if giver == nil || !giver.holding || giver.leased != 0 && giver.leased <= now {
				continue
			}
			if !slices.Contains(from, giver) {
				from = append(from, giver)
			}
			// The lease of a link-local address depends on the VRID.
			if set.Leases() && giver.settings.Leases() && !a.address.IsLinkLocalUnicast() {
				gain.leased, gain.leaseEnd = append(gain.leased, a.address), vrrp.Earliest(gain.leaseEnd, giver.leased)
			}
		}
		mayStart := !contested[cfg.Name] && set.Fault == "" && (!set.Leases() || len(gain.leased) > 0)
		// If only this node replaces a virtual router, the others still run the old one and must
		// take it over.
		replacesAlone := !cfg.Heir && slices.ContainsFunc(from, func(i *instance) bool { return slices.Contains(o.plan.Removed, i.id) })
		stays := kept != nil && kept.holding || kept == nil && mayStart && !replacesAlone
		if !stays && !cfg.Heir {
			continue
		}
		for _, giver := range from {
			t.list = append(t.list, vrrp.Transfer{From: giver.id, To: id, Stays: stays})
			if stays {
				t.gains[id], t.successors[giver.id] = gain, id
			}
		}
	}
	return t
}

// givers returns the addresses that a configuration takes from running instances.
func (p *process) givers(o *preparedConfig) map[onLAN]*instance {
	out := map[onLAN]*instance{}
	loses := func(i *instance, keeps []onLAN) {
		for _, a := range addressesOf(i.settings) {
			if !slices.Contains(keeps, a) && (out[a] == nil || i.holding) {
				out[a] = i
			}
		}
	}
	for _, id := range o.plan.Removed {
		loses(p.instances[id], nil)
	}
	for n, id := range o.plan.IDs {
		if i := p.lookup(id); i != nil && i.settings != o.cfg.Instances[n] {
			loses(i, addressesOf(o.cfg.Instances[n]))
		}
	}
	return out
}

// contested returns the names of the instances of which another node may hold an address, or that
// are in a sync group with such an instance. They cannot start as master.
func (p *process) contested(o *preparedConfig, givers map[onLAN]*instance) map[string]bool {
	out := map[string]bool{}
	for n, id := range o.plan.IDs {
		kept := p.lookup(id)
		out[o.cfg.Router.Instances[n].Name] = kept != nil && !kept.holding || slices.ContainsFunc(addressesOf(o.cfg.Instances[n]), func(a onLAN) bool {
			return givers[a] != nil && !givers[a].holding || p.speaker.Quorum.LeasedElsewhere(a.address)
		})
	}
	for _, g := range o.cfg.Router.Groups {
		if slices.ContainsFunc(g.Members, func(name string) bool { return out[name] }) {
			for _, name := range g.Members {
				out[name] = true
			}
		}
	}
	return out
}

// activationTime is how long the kernel gets to activate a new IPv6 address.
const activationTime = 2 * time.Millisecond

// addTransfers adds the addresses that change their interface, before they are removed from the
// previous one.
func (p *process) addTransfers(t *transfers) {
	six := false
	for id := range t.gains {
		c := p.planner.Restore(plan.Lost, plan.ID(id))
		six = six || slices.ContainsFunc(c.Add, func(a netif.Address) bool { return a.Prefix.Addr().Is6() })
		p.apply(c)
	}
	if six {
		// Even without duplicate address detection, a kernel worker activates an IPv6 address. It needs
		// the RTNL lock, which the rest of the reload may hold for tens of milliseconds.
		time.Sleep(activationTime)
	}
}

// guardTransfers moves the transferred addresses to the gate's deadlines of their new instances.
func (p *process) guardTransfers(t *transfers) {
	if len(t.gains) == 0 {
		return
	}
	p.gates.update(&p.cfg, p.instances, p.planner)
	for id := range t.gains {
		i := p.instances[id]
		if i.continues && i.holding { // it has sent no advert yet
			p.gates.deadlines().Reopen(speaker.Now(), p.gates.holder(i))
		} else {
			p.gates.renewed(i)
		}
		i.continues = false
	}
}

// renaming is a master under a lease that a reload gives another name.
type renaming struct {
	of       *instance
	previous string
}

// reportRenamed tells the scripts that the previous name has ended, and that the new one is MASTER.
func (p *process) reportRenamed(list []renaming) {
	state := func(i *instance, name string, from, to ipc.RouterState) *ipc.State {
		v, _ := p.speaker.Instance(i.id)
		return &ipc.State{Kind: ipc.Instance, Name: name, From: from, To: to, Priority: int(v.Effective), At: time.Now()}
	}
	for _, r := range list {
		s := state(r.of, r.previous, ipc.Master, ipc.Deleted)
		s.Deleted, s.Successor = true, ipc.Successor{Kind: ipc.Instance, Name: r.of.cfg.Name}
		p.sendState(s)
	}
	for _, r := range list { // two instances may have swapped their names
		s := state(r.of, r.of.cfg.Name, ipc.Init, ipc.Master)
		s.Reason = "renamed from " + r.previous
		s.Cause.Code = reasoncode.ReplacedOnReload
		p.states.setLeaseEnd(r.of, r.of.leased)
		p.sendState(s)
	}
}

// heldGroup is a sync group that is MASTER under a lease when a reload begins.
type heldGroup struct {
	name    string
	members []*instance
}

// heldGroups returns the running configuration's sync groups that are MASTER under a lease.
func (p *process) heldGroups() (out []heldGroup) {
	if len(p.cfg.Router.Groups) == 0 {
		return nil
	}
	masters := map[string]*instance{}
	for _, i := range p.instances {
		if i != nil && i.holding && i.settings.Leases() {
			masters[i.cfg.Name] = i
		}
	}
	for _, g := range p.cfg.Router.Groups {
		held := heldGroup{name: g.Name}
		for _, name := range g.Members {
			if i := masters[name]; i != nil {
				held.members = append(held.members, i)
			}
		}
		if len(held.members) > 0 {
			out = append(out, held)
		}
	}
	return out
}

// reportEndedGroups demotes the scripts of the groups that the new configuration removes, or leaves
// without a master. The Router reports neither, as in keepalived.
func (p *process) reportEndedGroups(groups []heldGroup) {
	if len(groups) == 0 {
		return
	}
	groupOf, continues := map[string]string{}, map[string]bool{}
	for _, g := range p.cfg.Router.Groups {
		for _, name := range g.Members {
			groupOf[name] = g.Name
		}
	}
	for _, i := range p.instances {
		if i != nil && i.holding && !i.removed {
			continues[groupOf[i.cfg.Name]] = true
		}
	}
	for _, g := range groups {
		if continues[g.name] {
			continue
		}
		s := &ipc.State{Kind: ipc.Group, Name: g.name, From: ipc.Master, To: ipc.Deleted, Deleted: true, At: time.Now()}
		for _, i := range g.members {
			name := i.cfg.Name
			if i.removed {
				name = i.successor
			}
			if group := groupOf[name]; group != "" {
				s.Successor = ipc.Successor{Kind: ipc.Group, Name: group}
			} else if name != "" {
				s.Successor = ipc.Successor{Kind: ipc.Instance, Name: name}
			}
		}
		p.sendState(s)
	}
}
