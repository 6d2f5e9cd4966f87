package veto

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Action is an output of Machine.Step. Only the types of this package implement it. The caller owns
// the returned actions, and must carry them out in order:
//
//   - Permit, Refuse or Takeover comes first, so that nothing delays it.
//   - Shut comes before every SendYield, so that the addresses are released before that is claimed.
//   - VerdictChanged comes before the Alarm that explains it.
//   - Ask comes before the Probe of the same round.
type Action interface{ action() }

// Permit allows the takeover that WantHold asked for. If Tentative is set, the instance must use
// the lowest priority until Settled, because another master may be out of reach.
type Permit struct {
	Reason    string
	Tentative bool
}

// Settled restores the priority after a tentative Permit.
type Settled struct{}

// Refuse denies the takeover that WantHold asked for. The Router asks again after Retry.
type Refuse struct {
	Verdict Verdict
	Retry   time.Duration
}

// Takeover makes the Router take over although it has not asked, because adverts on the peer link
// keep restarting its timer. Preempt is set if a lower priority holds. If Reason is empty, the
// Router's own applies.
type Takeover struct {
	Reason  string
	Code    reasoncode.Code // of Reason
	Preempt bool
}

// Ask sends a Query to members. About is the holder in question, if known. A holder that asks about
// itself wants to know whether the members' kernels would accept their adverts.
type Ask struct {
	To    []NodeID
	Nonce uint64
	About NodeID
}

// Probe asks the caller to probe the instance's addresses and, if they are silent, a neighbour. The
// ProbeResult is due Within that time. Canary adds a probe for an address that nobody has.
type Probe struct {
	Round  uint64
	Within time.Duration
	Canary bool
}

// SendAnswer replies to a Query. Answer.From is not set.
type SendAnswer struct {
	To NodeID
	Answer
}

// SendUnheard complains to the holder that its address is silent on the LAN. Reaches are the hosts
// that do reply.
type SendUnheard struct {
	To      NodeID
	Nonce   uint64
	Reaches []netip.Addr
}

// SendYield tells a complaining member that the addresses are released.
type SendYield struct {
	To    NodeID
	Nonce uint64
}

// SendDecline tells a complaining member that this node's LAN works and it stays master.
type SendDecline SendYield

// SendApart tells a complaining member that the LAN is split, so that both should be master.
type SendApart struct {
	To    NodeID
	Nonce uint64
	Host  netip.Addr // one of the hosts that the member reaches and this node does not
}

// TestLAN asks the caller whether any neighbour replies on the LAN, and which of Hosts do. The
// LANTested is due Within that time. A missing result counts as TestImpossible.
type TestLAN struct {
	Round  uint64
	Within time.Duration
	Hosts  []netip.Addr
	// IsThorough allows the test to take up to ThoroughTime. It fails only after a long silence of all neighbours.
	IsThorough bool
}

// ThoroughTime bounds a thorough TestLAN. The first reply ends it.
const ThoroughTime = 20 * time.Second

// TestSend asks the caller whether the kernel would accept an advert now, without sending one that
// others could hear. The LANTested must be the next event.
type TestSend struct{ Round uint64 }

// Shut takes the instance into FAULT until Reopen, by a tracker that fails, because clients cannot
// reach it.
type Shut struct{ Reason string }

// Reopen ends the FAULT that Shut has caused.
type Reopen struct{}

// VerdictChanged reports a change of the result of Machine.Verdict.
type VerdictChanged struct{ From, To Verdict }

func (*Permit) action()         {}
func (*Settled) action()        {}
func (*Refuse) action()         {}
func (*Takeover) action()       {}
func (*Ask) action()            {}
func (*Probe) action()          {}
func (*SendAnswer) action()     {}
func (*SendUnheard) action()    {}
func (*SendYield) action()      {}
func (*SendDecline) action()    {}
func (*SendApart) action()      {}
func (*TestLAN) action()        {}
func (*TestSend) action()       {}
func (*Shut) action()           {}
func (*Reopen) action()         {}
func (*VerdictChanged) action() {}
func (*Alarm) action()          {}
