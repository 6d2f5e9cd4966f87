package fencing

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Lease describes an instance's lease for status.
type Lease struct {
	// Epoch is the fencing token. It is higher than that of any earlier holder.
	Epoch uint64
	// Left is how long the instance may still hold without a renewal. It is 0 if the lease has expired
	// or has no end.
	Left time.Duration
	// Promised is how long a majority of the voters has promised all its addresses; 0: not at all.
	Promised time.Duration
	// Reserved is how long the voters would refuse the addresses to others if this node died now.
	Reserved time.Duration
}

// Lease returns the lease of a master, or false if the instance has none.
func (q *Quorum) Lease(now vrrp.Instant, id vrrp.InstanceID) (Lease, bool) {
	v, ok := q.router.Instance(id)
	if !ok || v.State != vrrp.Active || v.Epoch == 0 {
		return Lease{}, false
	}
	x := Lease{Epoch: v.Epoch}
	if g := q.instances.lookup(id).leaseGroup; g != nil {
		x.Left = max(g.until.Sub(now), 0)
		x.Reserved = max(q.holder.ReservedUntil(now, g.id).Sub(now), 0)
		if w, whole := q.holder.FullyHeld(now, g.id); whole {
			x.Promised = max(w.KeptUntil().Sub(now), 0)
		}
	}
	return x, true
}

// LeaseEnd returns when the lease of an instance ends, or 0 if it has none or one without an end.
func (q *Quorum) LeaseEnd(id vrrp.InstanceID) vrrp.Instant {
	if in := q.instances.lookup(id); in != nil && in.leaseGroup != nil {
		return in.leaseGroup.until
	}
	return 0
}

// LeasedElsewhere reports whether this node, as a voter, has promised an address to another node. It
// does not know of link-local addresses.
func (q *Quorum) LeasedElsewhere(a netip.Addr) bool {
	if !q.isEnabled() {
		return false
	}
	owner, _, promised := q.voter.Owner(q.loop.Now(), lease.Number(a, 0, ""))
	return promised && owner != q.self
}

// LeasedAddresses returns the addresses of an instance that need a lease. mark distinguishes them
// from the same addresses of another instance on another LAN, and is usually empty.
func (q *Quorum) LeasedAddresses(id vrrp.InstanceID) (addresses []netip.Addr, mark string) {
	in := q.instances.lookup(id)
	return in.settings.Leased, in.mark
}

// VotersVersion returns the version of the newest set of voters that this node knows.
func (q *Quorum) VotersVersion() uint64 {
	if !q.isEnabled() {
		return 0
	}
	return q.voter.Set()
}
