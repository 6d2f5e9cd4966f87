package vrrp

import (
	"slices"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Transfer says that a reload gives addresses of an Active instance to another instance of this
// node. If the reload removes From, From does not resign, because a neighbour that reloads a moment
// later would take the addresses.
type Transfer struct {
	From, To InstanceID
	// Stays means that this node keeps holding the addresses. To is then Active already, or it is
	// new and starts as Active. Such an instance gets its Hold while the addresses are present.
	// Without Stays, a new To waits for Skew_Time, as after a resignation.
	Stays bool
}

const replacesActive = "it replaces an instance that was MASTER here"

// transfers returns those of a plan, and adds one for each Heir that replaces an Active instance of
// its name.
func (r *Router) transfers(p *Plan) []Transfer {
	list := slices.Clone(p.Transfers)
	active := map[string]InstanceID{}
	for _, id := range p.Removed {
		if i := r.instances[id]; i.state == Active {
			active[i.cfg.Name] = id
		}
	}
	for n := range p.cfg.Instances {
		c := &p.cfg.Instances[n]
		if from, replaces := active[c.Name]; replaces && c.Heir {
			list = append(list, Transfer{From: from, To: p.IDs[n]})
		}
	}
	return list
}

// permission is an Active instance's right to hold, from its last Permit.
type permission struct {
	until Instant
	epoch uint64
}

// succession is how the new instances of a reload follow those that were Active.
type succession struct {
	silent map[InstanceID]bool       // these do not resign if they are removed
	waits  map[InstanceID]bool       // these wait only for Skew_Time if they are new
	active map[InstanceID]permission // these start as Active if they are new
}

func (r *Router) succession(p *Plan) succession {
	s := succession{map[InstanceID]bool{}, map[InstanceID]bool{}, map[InstanceID]permission{}}
	for _, t := range r.transfers(p) {
		from := r.lookup(t.From)
		if from == nil || from.state != Active {
			continue
		}
		s.silent[t.From], s.waits[t.To] = true, true
		if had := s.active[t.To]; t.Stays {
			s.active[t.To] = permission{Earliest(had.until, from.until), max(had.epoch, from.epoch)}
		}
	}
	return s
}

// continueAsActive starts a new instance whose addresses this node holds already. Its first advert
// is left to the timer, because the shell has no socket and no source address for it yet.
func (r *Router) continueAsActive(now Instant, i *instance, right permission) {
	reason := because(reasoncode.ReplacedOnReload, replacesActive)
	i.settled(now, Active, reason)
	i.wants = true
	i.until, i.epoch = right.until, right.epoch
	i.sentAt, i.due = now, now
	i.refreshAt = later(now, i.cfg.Announce.Refresh)
	r.timers.sooner(i)
	r.emit(&Hold{Instance: i.id})
	r.emit(&StateChanged{Instance: i.id, From: Initialize, To: Active, Priority: i.priority, Reason: reason.text, Cause: reason.Cause})
}

// inherited marks the end of an instance whose addresses stay on this node.
func inherited(actions []Action) {
	for _, a := range actions {
		if c, is := a.(*StateChanged); is {
			c.Inherited = true
		}
	}
}
