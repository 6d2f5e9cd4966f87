package defence

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Address is a held address with its interface.
type Address struct {
	Dev string
	IP  netip.Addr
}

// MAC identifies a claimant.
type MAC = [6]byte

// Claim is a packet in which another host uses a held address.
type Claim struct {
	Address
	MAC MAC
	// IsMember is set if the claimant belongs to this node's cluster.
	IsMember bool
	// IsLeased is set if this node holds the address under a lease.
	IsLeased bool
	// IsStalled is set if this node has stalled, so that the claimant may be its rightful successor. The claim
	// is then neither answered nor reported.
	IsStalled bool
	// NotBefore delays the answer, because this node may be about to learn that it was replaced; 0: no delay.
	NotBefore vrrp.Instant
}

// Adverts describes the adverts of other routers for the instance, whether or not they were accepted.
type Adverts struct {
	Last    vrrp.Instant  // 0: there was none
	Timeout time.Duration // the silence after which they have ended
}

// Kind says what an Action asks for.
type Kind uint8

// The kinds of actions.
const (
	// Answer asks for one announcement of Address.
	Answer Kind = iota + 1
	// Announce asks for the configured set of announcements of all addresses, because a claimant has gone.
	Announce
	// HearOwner asks to accept adverts from the held addresses on Address.Dev, because the claimant may own one.
	HearOwner
	// Report asks to log that MAC has claimed Address. It occurs once in a conflict.
	Report
	// StartProbe asks to begin probing whether MAC has Address, and PollProbe to continue with that. The
	// caller passes the result of either to Machine.Probed.
	StartProbe
	PollProbe
)

// Action is something that the caller must do.
type Action struct {
	Kind    Kind
	Address Address
	MAC     MAC
}

// ProbeResult is the state of the probes for a claimant.
type ProbeResult uint8

// The results of a probe.
const (
	Pending ProbeResult = iota // there is no new result
	Replied                    // the claimant has replied since the previous poll
	Silent                     // it has missed several probes in a row, or probes cannot be sent
)

// Duplicate is a claimant that has replied to probes, and is not known to have gone.
type Duplicate struct {
	Address Address
	MAC     MAC
	Began   vrrp.Instant // its first claim
	Replied vrrp.Instant // its last reply
}
