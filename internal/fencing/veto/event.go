package veto

import (
	"encoding/hex"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// NodeID is the UUID of a node of the mesh.
type NodeID [16]byte

// String returns the ID as 32 hexadecimal digits.
func (n NodeID) String() string { return hex.EncodeToString(n[:]) }

// Event is an input of Machine.Step. Only the types of this package implement it. Step keeps no
// reference to the event itself.
type Event interface{ event() }

// Tick says that the clock has reached, or passed, the published Deadline.
type Tick struct{}

// Timers sets the current advert interval and this node's Skew_Time. Send it whenever they change.
type Timers struct {
	Interval time.Duration // A
	Skew     time.Duration // S
}

// Self reports the local instance, at startup and after each change. When the instance becomes
// Active, Self follows the AdvertSent of its first advert.
type Self struct {
	State    vrrp.State
	Priority uint8
	Source   netip.Addr
}

// AdvertSent says that the kernel accepted an advert of the local instance for the LAN.
type AdvertSent struct{}

// AdvertRefused says that the kernel refused such an advert.
type AdvertRefused struct{}

// Advert is a received advert, which the Router gets too. From is the sender on the peer link, and
// zero on the LAN. With advert_transport udp, Wire is the LAN and From is set.
type Advert struct {
	Wire     vrrp.Wire
	From     NodeID
	Source   netip.Addr
	Priority uint8         // 0: the sender resigns
	Interval time.Duration // the sender's advert interval
}

// FrameHeard says that another host's ARP or neighbour discovery packet arrived on the LAN. An
// Advert on the LAN implies it.
type FrameHeard struct{}

// WantHold is the Router's request to take over. The same Step answers it.
type WantHold struct{ Preempt bool }

// MeshSilent is sent with each own advert while no member replies to pings on the peer link, and
// while Machine.Unreached is true.
type MeshSilent struct{}

// LANSilent says that the lease messages or polls of member Of have lately arrived on the mesh network but
// not on the LAN. A zero Of means all members.
type LANSilent struct {
	Of NodeID
	// Within is how long the probes of the LAN may take; 0: the default.
	Within time.Duration
}

// Query is a member's request for this node's state. It is answered in every state.
type Query struct {
	From  NodeID
	Nonce uint64
	About NodeID // the holder that the sender misses; zero if it is unknown
}

// AnswerKind is the state that a member reports for its instance.
type AnswerKind uint8

// The kinds of answer. UnknownKind means that the member has no such instance, or one with the same
// VRID and other addresses.
const (
	UnknownKind AnswerKind = iota
	Holding                // Active
	NotHolding             // Backup
	UnfitKind              // FAULT, INIT, STOP
)

// Never is the age of something that has not happened.
const Never time.Duration = -1

// Answer is a member's reply to a Query.
type Answer struct {
	From  NodeID
	Nonce uint64 // of the query
	Kind  AnswerKind
	// AdvertAge is the time since its kernel last accepted an advert for the LAN, or Never.
	AdvertAge time.Duration
	// Priority is its effective priority.
	Priority uint8
	// Source is the address of its adverts. With UnknownKind it is that of its instance with the same
	// VRID, if there is one.
	Source netip.Addr
	// Candidate is set if it is able to take over now.
	Candidate bool
	// LinkLost is set by a holder with Links.Lost.
	LinkLost bool
	// Standalone marks the unsolicited answer with which a holder in standalone mode precedes its adverts.
	Standalone bool
	// LANHeard is the time since it last heard the holder in question on the LAN, or Never.
	LANHeard time.Duration
}

// ProbeResult is the result of a Probe. There may be several for one Round, and they add up.
type ProbeResult struct {
	Round     uint64
	Done      bool // this is the last result for the Round
	Usable    bool // the address could be probed; otherwise its silence means nothing
	VIP       bool // an address of the instance has replied
	Neighbour bool // the gateway or another neighbour has replied
	Nobody    bool // an address that nobody has has replied too, so the network proxies ARP
	// WithoutGateway is set if the LAN has a gateway, and only other neighbours have replied.
	WithoutGateway bool
	// Hosts are the neighbours that have replied. They are set with Done only.
	Hosts []netip.Addr
}

// Unheard is a member's complaint that this node's address does not reply on the LAN.
type Unheard struct {
	From  NodeID
	Nonce uint64
}

// Yield is the holder's reply to SendUnheard that it has released the addresses.
type Yield Unheard

// Decline is the holder's reply to SendUnheard that its LAN works and it stays master.
type Decline Unheard

// Reaches names a host that a complaining member reaches on the LAN. It precedes the Unheard with
// the same nonce.
type Reaches struct {
	From  NodeID
	Nonce uint64
	Host  netip.Addr
}

// Apart is the holder's reply to SendUnheard that the LAN is split: it reaches other hosts, but
// none of those that were named.
type Apart Reaches

// TestOutcome is the result of a TestLAN or a TestSend.
type TestOutcome uint8

// The outcomes of a test. TestImpossible means that there is nobody to probe, or that too few
// probes could be sent.
const (
	TestImpossible TestOutcome = iota
	TestPassed
	TestFailed
)

// LANTested is the result of a TestLAN or a TestSend.
type LANTested struct {
	Round   uint64
	Outcome TestOutcome
	Reached []netip.Addr // those of TestLAN.Hosts that have replied
	// Unprobed are those of TestLAN.Hosts for which no probe could be sent.
	Unprobed []netip.Addr
	// ReusedUntil is set if the test has passed by a reply from before its start, so that the port may have died
	// since. A test that starts at this time or later cannot use that reply.
	ReusedUntil vrrp.Instant
}

func (*Tick) event()          {}
func (*Timers) event()        {}
func (*Self) event()          {}
func (*AdvertSent) event()    {}
func (*AdvertRefused) event() {}
func (*Advert) event()        {}
func (*FrameHeard) event()    {}
func (*WantHold) event()      {}
func (*MeshSilent) event()    {}
func (*LANSilent) event()     {}
func (*Query) event()         {}
func (*Answer) event()        {}
func (*ProbeResult) event()   {}
func (*Unheard) event()       {}
func (*Yield) event()         {}
func (*Decline) event()       {}
func (*Reaches) event()       {}
func (*Apart) event()         {}
func (*LANTested) event()     {}
