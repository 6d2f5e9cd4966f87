package connsync

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
)

// claim names the virtual addresses whose packets only one director forwards.
type claim struct {
	Addresses []netip.Addr `json:"addresses,omitempty"` // of its instances; sorted
	// Routed means that it holds all instances, and so also gets the addresses that no instance has.
	Routed bool `json:"routed,omitempty"`
}

func (c *claim) isEmpty() bool { return len(c.Addresses) == 0 && !c.Routed }

func (c *claim) equal(other *claim) bool {
	return c.Routed == other.Routed && slices.Equal(c.Addresses, other.Addresses)
}

func (c *claim) names(a netip.Addr) bool {
	_, found := slices.BinarySearchFunc(c.Addresses, a, netip.Addr.Compare)
	return found
}

// holdings is what follows from the states of the instances. It is immutable.
type holdings struct {
	claim
	held     map[netip.Addr]bool // by address of an instance
	holdsAny bool                // this node may be forwarding connections
}

// holdings is computed on demand, since many instances may change together. The caller holds mu.
func (d *director) holdings() *holdings {
	if d.cachedHoldings != nil {
		return d.cachedHoldings
	}
	h := &holdings{held: map[netip.Addr]bool{}, holdsAny: d.observed && len(d.instances) == 0}
	h.Routed = d.observed && len(d.instances) > 0
	for _, i := range d.instances {
		h.holdsAny = h.holdsAny || i.isMaster
		h.Routed = h.Routed && i.isMaster
		for _, a := range i.addresses {
			h.held[a] = h.held[a] || i.isMaster
		}
		if i.isMaster {
			h.Addresses = append(h.Addresses, i.addresses...)
		}
	}
	slices.SortFunc(h.Addresses, netip.Addr.Compare)
	d.cachedHoldings = h
	return h
}

// holdingsChanged follows a change of the instances. The caller holds mu.
func (d *director) holdingsChanged() {
	d.cachedHoldings = nil
	d.table.RolesChanged(d.now())
	d.outdateSources()
	d.holdBackDue.Ring()
	d.checkDue.Ring()
	d.wakeSenders()
}

// role returns this node's part for a virtual address. The caller holds mu.
func (d *director) role(a netip.Addr) conntable.Role {
	h := d.holdings()
	switch isHeld, isOfInstance := h.held[a]; {
	case isHeld:
		return conntable.Holder
	case isOfInstance || !h.holdsAny:
		return conntable.Backup
	case h.Routed && !d.hasSource(a, func(*source) bool { return true }):
		return conntable.Holder
	}
	return conntable.Shared
}

// covers reports whether another director's claim includes an address. The caller holds mu.
func (d *director) covers(c *claim, a netip.Addr) bool {
	if c.names(a) {
		return true
	}
	_, isOfInstance := d.holdings().held[a]
	return c.Routed && !isOfInstance
}
