package veto

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Finding is the result of a member's probe for an address.
type Finding uint8

// The findings of a probe.
const (
	NoFinding Finding = iota // the member is not on that LAN, or probes prove nothing there
	Silent                   // no host replies for the address
	Answered                 // a host replies
)

const (
	// The delay between a new holder's requests starts at arrivalFirst, and doubles up to
	// arrivalMaxBackoff.
	arrivalFirst      = 50 * time.Millisecond
	arrivalMaxBackoff = 30 * time.Second
	// ArrivalTimeout is how long after a takeover a negative finding becomes a Doubt.
	ArrivalTimeout = 5 * time.Second
	// maxReannouncements bounds how often the addresses are announced again for a lasting doubt.
	maxReannouncements = 10
)

// Arrival verifies that a takeover is visible on the LAN. It asks the members to probe the address
// with ARP or neighbour discovery until one of them has reached this node. The zero value is idle.
type Arrival struct {
	since   vrrp.Instant  // when the takeover happened; 0: idle
	nonce   uint64        // of the last request; it never decreases
	next    vrrp.Instant  // when the next request is due; 0: none is
	backoff time.Duration // the delay before that request

	by NodeID       // the member that confirmed the takeover
	at vrrp.Instant // when it did; 0: none has

	doubt       Doubt // the last negative finding
	reannounced int   // how often a doubt has caused an announcement
}

// Doubt is a member's finding that contradicts a takeover.
type Doubt struct {
	// Kind is Silent, or Answered if another host replied. NoFinding means that there is no doubt.
	Kind Finding
	Node NodeID  // the member
	MAC  [6]byte // the host that replied
}

// ArrivalStep is what the caller of Arrival.Tick has to do.
type ArrivalStep struct {
	// Ask requests a probe from a member, with Nonce.
	Ask   bool
	Nonce uint64
	// Alarm is set once, when a doubt has outlasted ArrivalTimeout.
	Alarm bool
	// Announce requests another gratuitous ARP because of that doubt.
	Announce bool
}

// Start begins to verify a new takeover. Its nonces are above the given one.
func (a *Arrival) Start(now vrrp.Instant, nonce uint64) {
	*a = Arrival{nonce: max(nonce, a.nonce), backoff: arrivalFirst, since: now, next: now.Add(arrivalFirst)}
}

// Stop ends the verification, because this node is no longer master.
func (a *Arrival) Stop() { *a = Arrival{nonce: a.nonce} }

// Running reports whether a takeover is being verified, or has been confirmed.
func (a *Arrival) Running() bool { return a.since != 0 }

// Deadline returns when Tick has to be called next, or 0.
func (a *Arrival) Deadline() vrrp.Instant { return a.next }

// Postpone moves the next request to a later instant.
func (a *Arrival) Postpone(until vrrp.Instant) {
	if a.next != 0 {
		a.next = max(a.next, until)
	}
}

// Tick returns the work that is due. Requests become rarer, and stop with a confirmation.
func (a *Arrival) Tick(now vrrp.Instant) ArrivalStep {
	if a.next == 0 || now < a.next {
		return ArrivalStep{}
	}
	a.nonce++
	out := ArrivalStep{Ask: true, Nonce: a.nonce}
	if a.doubt.Kind != NoFinding && now.Sub(a.since) >= ArrivalTimeout && a.reannounced < maxReannouncements {
		out.Alarm, out.Announce = a.reannounced == 0, true
		a.reannounced++
	}
	a.backoff = backoff.Double(a.backoff, arrivalMaxBackoff)
	if left := a.since.Add(ArrivalTimeout).Sub(now); left > 0 {
		a.backoff = min(a.backoff, left)
	}
	a.next = now.Add(a.backoff)
	return out
}

// Seen takes a member's finding, and returns true for the first one that confirms the takeover. own
// is the MAC address with which this node replies. Findings for old requests are ignored.
func (a *Arrival) Seen(now vrrp.Instant, from NodeID, nonce uint64, kind Finding, mac, own [6]byte) bool {
	if !a.Running() || a.at != 0 || nonce > a.nonce || nonce+recentRequests <= a.nonce {
		return false
	}
	switch {
	case kind == Answered && mac == own:
		a.by, a.at, a.next, a.doubt = from, now, 0, Doubt{}
		return true
	case kind == NoFinding:
		if a.doubt.Node == from {
			a.doubt = Doubt{}
		}
	default:
		a.doubt = Doubt{Kind: kind, Node: from, MAC: mac}
	}
	return false
}

// recentRequests is how many of the latest requests a finding may belong to, since a probe takes
// time.
const recentRequests = 4

// Confirmed returns the member that confirmed the takeover, and when. at is 0 if none has.
func (a *Arrival) Confirmed() (by NodeID, at vrrp.Instant) { return a.by, a.at }

// Doubted returns the current doubt. It is zero before ArrivalTimeout and after a confirmation.
func (a *Arrival) Doubted(now vrrp.Instant) Doubt {
	if a.at != 0 || now.Sub(a.since) < ArrivalTimeout {
		return Doubt{}
	}
	return a.doubt
}
