package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A reload or a restart rebuilds the lease groups, and may remove that of a handover. The handover is
// then detached: it keeps its addresses in a group of the lease.Holder that belongs to no instance,
// and has a negative ID.

func (h *handover) isDetached() bool { return h.id < 0 }

// group returns the group with this ID, or nil for a detached handover.
func (q *Quorum) group(id lease.ID) *leaseGroup {
	if id < 0 {
		return nil
	}
	return q.groups[id]
}

// detachHandovers moves the addresses of all handovers from their groups in groupOf to the handovers.
// An address that a master of this node has taken over stays with that master. next are the new groups.
func (q *Quorum) detachHandovers(now vrrp.Instant, next []*leaseGroup, groupOf map[lease.Address]lease.ID) {
	all := &q.handovers
	isHeld := func(a lease.Address) bool {
		id, used := groupOf[a]
		return used && id >= 0 && next[id].holds()
	}
	all.pending = slices.DeleteFunc(all.pending, func(h *handover) bool {
		h.addresses = slices.DeleteFunc(h.addresses, isHeld)
		if len(h.addresses) == 0 {
			return true
		}
		if !h.isDetached() {
			all.lastID--
			h.id = all.lastID
		}
		h.blocked = nil
		for _, a := range h.addresses {
			if id, used := groupOf[a]; used && id >= 0 && !slices.Contains(h.blocked, next[id]) {
				h.blocked = append(h.blocked, next[id])
				next[id].handovers = append(next[id].handovers, h)
			}
			groupOf[a] = h.id
		}
		return false
	})
	all.pollAt = 0
	if len(all.pending) > 0 {
		all.pollAt = now.Add(minScriptPoll)
	}
}

// SavedHandover is a lease that a process keeps for scripts that have not started.
type SavedHandover struct {
	Instances []string        `json:"instances"`
	Addresses []lease.Address `json:"addresses"`
	Short     time.Duration   `json:"short,omitempty"` // the short lease duration; 0: only the long one
	Since     vrrp.Instant    `json:"since"`           // when the addresses were released
}

func (all *handovers) save() (saved []SavedHandover) {
	for _, h := range all.pending {
		x := SavedHandover{Addresses: h.addresses, Short: h.short, Since: h.since}
		for _, in := range h.instances {
			x.Instances = append(x.Instances, in.Config.Name)
		}
		saved = append(saved, x)
	}
	return saved
}

// inheritHandovers continues the handovers of a predecessor, and adds their addresses to groupOf.
// That of a removed instance ends, because a restart begins only after its scripts have run.
func (q *Quorum) inheritHandovers(now vrrp.Instant, saved []SavedHandover, groupOf map[lease.Address]lease.ID) {
	if len(saved) == 0 {
		return
	}
	byName, owners := map[string]*instance{}, map[lease.Address]lease.ID{}
	for _, in := range q.instances.all {
		if in == nil || in.leaseGroup == nil {
			continue
		}
		byName[in.Config.Name] = in
		for _, a := range in.leaseAddresses {
			owners[a] = in.leaseGroup.id
		}
	}
	for _, x := range saved {
		h := &handover{addresses: slices.Clone(x.Addresses), short: x.Short, since: x.Since, reported: true}
		for _, name := range x.Instances {
			if in := byName[name]; in != nil {
				h.instances = append(h.instances, in)
				h.scripts = append(h.scripts, q.host.WatchScripts(in.ID))
			}
		}
		if len(h.instances) > 0 {
			h.released = slices.Clone(h.instances)
			q.handovers.add(now, h)
		}
	}
	q.detachHandovers(now, q.groups, owners)
	for _, h := range q.handovers.pending {
		for _, a := range h.addresses {
			groupOf[a] = h.id
		}
	}
	q.durationsStale = true
}
