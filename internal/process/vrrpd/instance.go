package vrrpd

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/defence"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
)

// instance is the process's state for one VRRP instance, apart from the Router's.
type instance struct {
	id       vrrp.InstanceID
	cfg      vrrp.InstanceConfig
	settings *settings.Instance
	vips     []netip.Addr   // all its addresses, advertised and excluded
	byIf     addressesByDev // the same, by interface

	changesLevel  bool // while its level in a pool is being changed
	holding       bool
	silenced      bool            // the gate silences this master, and that was reported
	leases        bool            // settings.Leases(), copied to save a cache miss with every advert
	overlapEnd    vrrp.Instant    // until when this backup accepts traffic during a planned move; 0: it does not
	sourceLostAt  vrrp.Instant    // when this master lost its source address; 0: it has one
	shares        bool            // one of its addresses is the host's only one, and that was reported
	stays         bool            // an address may remain while it is not master, and the gate silences it then
	multicastLost bool            // multicast is off on its interface, and that was reported
	keyError      string          // why the key of auth_hmac cannot be used
	lacks         string          // which feature its routes or rules need that the kernel lacks
	blocked       []netif.Address // the addresses that no_accept currently blocks
	removed       bool            // the running reload removes it
	successor     string          // if so, the instance that keeps holding its addresses; empty for none
	continues     bool            // the running reload adds it as a master, whose addresses are present
	garp          uint64          // announcements sent

	slot, groupSlot uint16 // in the state table; groupSlot is 0 outside a sync group

	leased vrrp.Instant   // end of the lease; 0: it needs none
	awaits addressesByDev // addresses that a reload has added, until the lease covers them

	defence        defence.Machine
	claimants      map[defence.MAC]*lanprobe.Claimant // the probes that defence has started
	acceptsLocalOn []string                           // the interfaces on which hearOwner has set accept_local
	extraAt        vrrp.Instant                       // when garp_extra_if is due next
	repairs        repairs
	disruption     disruption
}

func (i *instance) configure(cfg vrrp.InstanceConfig, set *settings.Instance) {
	same := i.byIf != nil && slices.Equal(i.settings.VIPs, set.VIPs) && slices.Equal(i.settings.Excluded, set.Excluded)
	i.cfg, i.settings, i.leases = cfg, set, set.Leases()
	if same {
		return
	}
	i.vips, i.byIf = nil, addressesByDev{}
	for _, a := range set.Addresses() {
		i.vips = append(i.vips, a.Prefix.Addr())
		i.byIf.add(a.Dev, a.Prefix.Addr())
	}
	i.defence.Retain(i.ownsOn)
}

// owner describes the instance to the planner: what it has in the kernel as master.
func (i *instance) owner() plan.Owner {
	return plan.Owner{ID: plan.ID(i.id), Want: i.settings.Want(&i.cfg)}
}

// sparesAddresses reports whether the instance must not remove addresses that it has not added. An
// address owner's may be its interface's own, and an instance that stays in FAULT may list those of
// the instance whose VRID it duplicates.
func (i *instance) sparesAddresses() bool {
	return i.cfg.Priority == vrrp.Owner || i.cfg.Key.FaultOnly != ""
}

// silentFirst reports whether a remaining address is silenced even before the instance was ever
// master. An address owner's is not, because it is the host's own.
func (i *instance) silentFirst() bool {
	return i.stays && (i.settings.Leases() || i.settings.Delivered)
}

// owns reports whether the address is one of the instance's.
func (i *instance) owns(a netip.Addr) bool { return slices.Contains(i.vips, a) }

// ownsOn reports whether the instance has the address on that interface.
func (i *instance) ownsOn(a defence.Address) bool {
	for _, on := range i.byIf {
		if on.dev == a.Dev && slices.Contains(on.vips, a.IP) {
			return true
		}
	}
	return false
}

// withoutAwaited leaves out the addresses that another node may still hold.
func (i *instance) withoutAwaited(planner *plan.Planner, at addressesByDev) addressesByDev {
	if len(i.awaits) == 0 {
		return at
	}
	return at.where(func(a netip.Addr) bool { return !planner.Waits(plan.ID(i.id), a) })
}

// addedBy returns the addresses that next adds to the instance.
func (i *instance) addedBy(next *settings.Instance) (out addressesByDev) {
	had := i.settings.Addresses()
	for _, a := range next.Addresses() {
		if !slices.Contains(had, a) {
			out.add(a.Dev, a.Prefix.Addr())
		}
	}
	return out
}
