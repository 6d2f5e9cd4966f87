package outdated

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A node outside its cluster goes last. It takes an address only after nobody has answered for it for
// longer than a member needs to take over.

// takeoverMargin covers the queries and probes with which a member prepares a takeover.
const takeoverMargin = 250 * time.Millisecond

// vacancy is a series of checks of a backup that got no reply. The zero value is none.
type vacancy struct {
	first, last vrrp.Instant // when those checks ended
	turnAt      vrrp.Instant // when the members have had their turn
}

// IsOutside reports whether the instance goes last.
func (i *Instance) IsOutside(n *Node) bool { return n.standing.Outside && !i.Leased }

// letsMembersGoFirst takes a check, and reports whether an outsider has to leave a vacant address to the
// members for now.
func (i *Instance) letsMembersGoFirst(now vrrp.Instant, n *Node, c Check) bool {
	if !i.IsOutside(n) || c.Replied || c.Active {
		i.vacancy = vacancy{}
		return false
	}
	// The last interval is the Skew_Time of the lowest priority.
	membersNeed := time.Duration(c.DownAdverts+1)*c.AdvertInterval + takeoverMargin
	v := &i.vacancy
	mayHaveBeenHeld := c.LastAdvert > v.first || now.Sub(v.last) > membersNeed+RejoinTime
	if v.first == 0 || mayHaveBeenHeld {
		v.first, v.turnAt = now, now.Add(membersNeed)
	}
	v.last = now
	return now < v.turnAt
}

// UntilTurn returns how long an outsider still leaves a vacant address to the members, or 0.
func (i *Instance) UntilTurn(now vrrp.Instant) time.Duration {
	return max(i.vacancy.turnAt.Sub(now), 0)
}
