package fencing

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/twoholders"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Availability is the policy availability, under which a node holds without a lease. It runs the polls of a
// pair (availability_pair.go), takes addresses that are free (availability_vacancy.go), and decides between two holders
// (availability_dispute.go).
//
// It follows the terms of all masters, because a reload may put one under this policy.
type Availability struct {
	*shared
	lan       *LAN
	guard     *Guard
	vetoes    *Vetoes
	elections *Elections
	announcer *Announcer
	quorum    *Quorum // only for the leases of nodes that have the other policy

	pairs pairs
	// disputed is set while an instance may have to react to a member's sign of life; see remind.
	disputed bool
	stall    twoholders.Stall // the loop's latest
}

// availabilityState is the Availability's part of an instance.
type availabilityState struct {
	pairing pairing

	// wonVacancy is set on the first instance of a unit while its takeover waits for probes.
	wonVacancy bool
	// found is the result of the last survey in FAULT, or of the one that has allowed a takeover, at foundAt.
	found   pair.Finding
	foundAt vrrp.Instant

	// The state for package twoholders.
	assignment Assignment
	successor  twoholders.Successor
	incumbent  twoholders.Incumbent
	release    twoholders.Release
	beacon     twoholders.Beacon
	deferred   vrrp.Advert // the advert that incumbent holds back
	tentative  tentative
}

// availabilityPeer is the Availability's part of a peer.
type availabilityPeer struct {
	// remindedAt and resolvedAt limit the rates of remind and resolve.
	remindedAt, resolvedAt vrrp.Instant
}

func (av *Availability) governs(in *instance) bool { return in.policy == av }

func (av *Availability) usesLeases() bool { return false }

func (av *Availability) isExclusive(vrrp.Instant, *instance) bool { return false }

func (av *Availability) refusesPreemption(vrrp.Instant, *instance) bool { return false }

// permit permits the takeover, unless another node has a lease for the addresses.
func (av *Availability) permit(now vrrp.Instant, in *instance, _ bool, takeover *veto.Takeover) {
	switch owner, until, taken := av.quorum.conflictingLease(now, in); {
	case taken:
		av.host.Event(reasoncode.PolicyMismatch, in.ID, av.link.Name(owner)+" has a lease for the address, but this node would take it without one. Give both nodes the same fencing_policy.")
		av.router.Enqueue(&vrrp.Refuse{Instance: in.ID, Verdict: verdictLeased, Retry: until.Sub(now)})
	case takeover != nil:
		av.router.Enqueue(&vrrp.Takeover{Instance: in.ID, Code: takeover.Code, Reason: takeover.Reason})
	default:
		av.router.Enqueue(&vrrp.Permit{Instance: in.ID})
	}
}

func (av *Availability) speed(in *instance) (own timing.Speed, slowedBy string) {
	return in.pairing.speed, in.pairing.slowedBy
}

func (av *Availability) isTimed(in *instance) bool { return in.pairing.timed }

func (av *Availability) announceRelease(in *instance) { av.sendReleased(in) }

func (av *Availability) electionTimers(*instance) (retry, replyTimeout time.Duration) { return 0, 0 }

// restraint leaves a successor the time to object.
func (av *Availability) restraint() time.Duration { return twoholders.Restraint }
