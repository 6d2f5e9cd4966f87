package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// policy is a fencing_policy. Each unit has one, which is Quorum or Availability. It is asked wherever the
// two differ:
//
//	the holder             Quorum             Availability
//	misses adverts         veto, then lease   veto
//	misses quick messages  silentholder       pair
//	has resigned           election           election
//	does not exist         noholder.Lease      noholder.Unleased
//	is not alone           lease, outdated    twoholders, outdated
type policy interface {
	// refusesPreemption refuses a preemption before the veto is asked, and reports whether it did.
	refusesPreemption(now vrrp.Instant, in *instance) bool
	// permit is the last step of a takeover. takeover is set if the initiative was not the Router's.
	permit(now vrrp.Instant, in *instance, preempt bool, takeover *veto.Takeover)
	// setTentativeByVeto says whether the veto has allowed a takeover without knowing of another holder.
	setTentativeByVeto(in *instance, on bool)

	// speed returns the unit's speed on this node, or "" if it has neither a lease nor a timed speed.
	// slowedBy names a node that has a slower one, if any.
	speed(in *instance) (own timing.Speed, slowedBy string)
	// isTimed reports whether all nodes have a timed speed for the unit.
	isTimed(in *instance) bool

	// announceRelease notifies the members that this node has released the addresses.
	announceRelease(in *instance)
	// peerReleased takes that message from a member which ran its MASTER scripts age ago. It reports whether
	// that ends a time with two holders.
	peerReleased(now vrrp.Instant, in *instance, p *peer, age time.Duration) (hadTwoHolders bool)
	// electionTimers returns the retry interval and the reply timeout of an election; 0: the default.
	electionTimers(in *instance) (retry, replyTimeout time.Duration)

	// faultCleared lets a unit that has left FAULT take over without waiting for VRRP's timer, if its
	// holder has fallen silent or it has none.
	faultCleared(now vrrp.Instant, in *instance)
	// holderVanished is called if a holder has released the addresses, and its resignation was lost.
	holderVanished(now vrrp.Instant, in *instance)
	// vacancyWon is called when no member holds the addresses or goes first, as far as they have replied.
	vacancyWon(now vrrp.Instant, in *instance)

	// usesLeases reports whether a holder needs a majority of the voters.
	usesLeases() bool
	// isExclusive reports whether no other node can hold the addresses now.
	isExclusive(now vrrp.Instant, in *instance) bool
	// admitRival reports whether another master's advert goes on to the Router now.
	admitRival(now vrrp.Instant, in *instance, a speaker.Advert) bool
	// restraint is how long a holder that was cut off waits before it announces its addresses again.
	restraint() time.Duration
}

// choosePolicy returns the policy of a unit. A sync group needs a lease if any of its instances does.
func (s *Speaker) choosePolicy(unit []*instance) policy {
	needsLease := func(in *instance) bool { return len(in.settings.Leased) > 0 }
	if slices.ContainsFunc(unit, needsLease) {
		return s.Quorum
	}
	return s.Availability
}
