package lease

import (
	"maps"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Saved is the state with which a Holder in another process continues. The voters have promised the
// addresses to Boot, so at most one process may use it, and only after its author has ended.
type Saved struct {
	Boot      uint64         `json:"boot"`
	Round     uint64         `json:"round"` // of the last request
	Set       uint64         `json:"set"`   // the version of Voters
	Voters    []SavedVoter   `json:"voters"`
	Addresses []SavedAddress `json:"addresses,omitempty"`
}

// SavedVoter is what a Holder knows about one voter's grants.
type SavedVoter struct {
	ID          NodeID       `json:"id"`
	Session     uint64       `json:"session"`
	Until       vrrp.Instant `json:"until"`
	UrgentUntil vrrp.Instant `json:"urgent_until"`
}

// SavedAddress is an address that a voter may have promised to the Holder.
type SavedAddress struct {
	Address Address `json:"address"`
	// Held is set if a majority has granted it. Otherwise it is being claimed or released.
	Held    bool         `json:"held,omitempty"`
	Urgent  bool         `json:"urgent,omitempty"`
	Granted uint32       `json:"granted,omitempty"` // one bit for each of Saved.Voters
	Epoch   uint64       `json:"epoch,omitempty"`
	Until   vrrp.Instant `json:"until,omitempty"` // when its lease expires
}

// Save returns the state for a successor. The caller must not use the Holder afterwards.
func (h *Holder) Save() Saved {
	state := h.grants.Save()
	saved := Saved{Boot: state.Boot, Round: state.Round, Set: state.Set}
	for _, v := range state.Voters {
		saved.Voters = append(saved.Voters, SavedVoter{ID: v.ID, Session: v.Session, Until: v.Until.Rest, UrgentUntil: v.Until.Urgent})
	}
	for _, address := range slices.Sorted(maps.Keys(h.parts)) {
		a := SavedAddress{Address: address}
		if p := h.parts[address]; p.held {
			a.Held, a.Epoch = true, p.group.epoch
			a.Urgent, a.Granted = p.claim.Urgent(), p.claim.Granted()
			a.Until = min(h.reportedUntil(p.group), h.grants.Lease(p.claim))
		}
		saved.Addresses = append(saved.Addresses, a)
	}
	return saved
}

// tracker returns a Tracker that continues with the saved grants.
func (s *Saved) tracker() *grants.Tracker {
	state := grants.State{Boot: s.Boot, Round: s.Round, Set: s.Set}
	for _, v := range s.Voters {
		state.Voters = append(state.Voters, grants.Voter{ID: v.ID, Session: v.Session, Until: grants.Expiry{Urgent: v.UrgentUntil, Rest: v.Until}})
	}
	for _, a := range s.Addresses {
		// The format does not say whether the urgency has changed, so a voter may have it as urgent.
		kept := grants.Expiry{Urgent: a.Until}
		state.Claims = append(state.Claims, grants.ClaimState{Address: uint64(a.Address), Urgent: a.Urgent, Granted: a.Granted, Kept: kept})
	}
	return grants.Restore(state)
}

// Inherit makes a Holder that has claimed nothing continue a saved one. groupOf names the group of
// each address that stays in use. All other addresses are released, since every renewal would
// otherwise extend their promises.
func (h *Holder) Inherit(now vrrp.Instant, saved *Saved, groupOf map[Address]ID) {
	h.grants, h.voters = saved.tracker(), nil
	for _, v := range saved.Voters[:min(len(saved.Voters), MaxVoters)] {
		margin := Promise(MaxDuration) - MaxDuration // the most by which a promise outlasts a lease
		reserved := grants.Expiry{Urgent: v.UrgentUntil.Add(margin), Rest: v.Until.Add(margin)}
		h.voters = append(h.voters, &voter{id: v.ID, reserved: reserved})
	}
	h.steady, h.short.classified = 0, false
	h.keepUntil = now.Add(inheritedFor)
	for _, a := range saved.Addresses {
		p := &part{address: a.Address}
		h.parts[a.Address] = p
		id, inUse := groupOf[a.Address]
		if !inUse || !a.Held {
			h.free(now, p)
			continue
		}
		at, known := h.find(id)
		if !known {
			h.groups = slices.Insert(h.groups, at, &group{id: id, begun: now, held: true, until: a.Until})
		}
		e := h.groups[at]
		e.epoch, e.until = max(e.epoch, a.Epoch), min(e.until, a.Until)
		e.parts = append(e.parts, p)
		p.group, p.held = e, true
		p.claim = h.grants.Claim(uint64(a.Address))
	}
}
