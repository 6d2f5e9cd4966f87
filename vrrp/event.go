package vrrp

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Event is an input of Router.Step. Only the types of this package implement it. Events are
// pointers so that the caller can reuse one value per type; the Router keeps no reference after
// Step returns.
type Event interface{ instance() InstanceID }

// Start starts the Router. Instances leave Initialize once the states of their trackers are known.
type Start struct{}

// Tick says that the clock has reached, or passed, the published Deadline.
type Tick struct{}

// Advert is a received advertisement that has passed every check of its packet.
type Advert struct {
	Instance InstanceID
	Wire     Wire
	Source   netip.Addr // the sender's primary address, also on the peer link
	Priority uint8
	Interval time.Duration // as sent
}

// TrackerState is what is known of a tracked condition.
type TrackerState uint8

// The states of a tracker. Unknown means that it has not been reported yet, as for a script that
// has not run. With weight 0 that keeps an instance in Initialize or Fault, but does not take it
// out of Backup or Active. With a weight it has no effect, as in keepalived.
const (
	Unknown TrackerState = iota
	Down
	Up
)

// TrackerChanged reports a tracked condition: a script's result, a link, a file's value,
// maintenance.
type TrackerChanged struct {
	ID    TrackerID
	State TrackerState
	Value int    // for Track.Value trackers
	Cause string // for people: "exit 1, 2 of 2"
}

// SourceChanged sets the source address of an instance's adverts. An invalid Source means that
// there is none, and takes the instance to Fault. An instance without a configured Source waits in
// Initialize for the first SourceChanged.
type SourceChanged struct {
	Instance InstanceID
	Source   netip.Addr
}

// Permit answers WantHold: the instance and its group may hold their addresses. Instance may be any
// member of the group. If Until is not zero, the Router acts as on Revoke at that time, unless
// another Permit extends it. A Permit has no effect if its Until has passed, or if the group is
// neither Active nor waiting for it. A Renewal only extends the permission of an Active group.
type Permit struct {
	Instance InstanceID
	Epoch    uint64
	Until    Instant
	Renewal  bool
}

// Refuse answers WantHold. The instance stays Backup and asks again after Retry, or after the
// Active_Down_Interval if Retry is 0. The Verdict is shown until an advert is accepted.
type Refuse struct {
	Instance InstanceID
	Verdict  string
	Retry    time.Duration
}

// Revoke withdraws the permission to hold. An Active instance and its group resign with priority 0,
// release their addresses, and enter Backup with a full Active_Down_Timer. In Backup it cancels a
// pending WantHold.
type Revoke struct {
	Instance InstanceID
	Reason   string
	Code     reasoncode.Code // becomes the Cause of the state change
}

// Replaced says that another router has taken over from an Active instance, and stays. The instance and
// its group release their addresses and enter Backup without resigning, whatever the priorities are.
type Replaced struct {
	Instance InstanceID
	Reason   string
}

// Takeover makes a Backup instance act as if its Active_Down_Timer had expired and it had got a
// Permit. The veto sends it when the holder cannot serve, or when a preemption may go ahead. In a
// sync group all members must want to be Active, so send one for each. If Reason is empty, the
// timer's reason is used.
type Takeover struct {
	Instance InstanceID
	Reason   string
	Code     reasoncode.Code // becomes the Cause of the state change
}

// Tentative sets the priority of an instance's group to 1 while On, because the node cannot tell
// whether another one is Active. An existing master then stays.
type Tentative struct {
	Instance InstanceID
	On       bool
	Reason   string // for the log; empty if the probes of the LAN have decided
}

// Doubted says that a router of another cluster uses the instance's VRID, and may have its
// addresses. Before Until, the instance emits WantHold before a takeover, as with AskPermit.
type Doubted struct {
	Instance InstanceID
	Until    Instant
}

// Succeed ends the Skew_Time after a resignation early: the previous Active router has released the
// addresses, and no other backup ranks higher.
type Succeed struct{ Instance InstanceID }

// AddressLost says that another program has deleted an address, route or rule of an Active
// instance, and that it will not be restored. As in keepalived, the group resigns and enters Backup
// with Skew_Time as its timer, so that it comes back unless another router takes over.
type AddressLost struct {
	Instance InstanceID
	What     string
}

// AddressesAdded says that an Active instance has got new addresses, which were announced once. The
// second set follows after Announce.Delay, as after a takeover.
type AddressesAdded struct{ Instance InstanceID }

// Resumed says that an Active instance may send again after its lease had expired. It sends an
// advert at once, and announces its addresses.
type Resumed struct{ Instance InstanceID }

// ExtraAdvert makes an Active instance send an advert now. The Adver_Timer keeps running.
type ExtraAdvert struct{ Instance InstanceID }

// HoldFailed reports that the kernel refused a Hold. The instance stays in Fault for Retry, or for
// its Active_Down_Interval if Retry is 0.
type HoldFailed struct {
	Instance InstanceID
	Reason   string
	Retry    time.Duration
}

// Adjusted is an operator's override for one instance. Amount is added to its priority like a
// tracker's weight, except for an address owner. A non-empty Barred keeps it in Fault, and is the
// reason. The override survives reloads until another one replaces it; one with zero values removes
// it.
type Adjusted struct {
	Instance InstanceID
	Amount   int
	Barred   string
	Cause    string // for people
	// Tracker is the ID of the override's Contribution. If it is empty, OperatorTracker is used.
	Tracker TrackerID
}

// PreemptionDeferred says that this router is not ready to take over from a working one. Each
// instance then preempts only after it has heard lower priorities for Limit, as with a preempt
// delay. A router that fails or resigns is replaced as usual. A Limit of 0 ends the deferral.
type PreemptionDeferred struct{ Limit time.Duration }

// PreemptionBarred makes all instances accept lower priorities while On is set, because this router
// has an outdated configuration. A router that fails or resigns is replaced as usual.
type PreemptionBarred struct{ On bool }

// EndStartupDelay ends Config.StartupDelay early, so that a forced move can reach this router. Running
// timers keep their deadlines.
type EndStartupDelay struct{}

// PreemptionExempt exempts an instance from PreemptionBarred while On is set, because a check of the
// active router fails.
type PreemptionExempt struct {
	Instance InstanceID
	On       bool
}

// Stop stops the Router. Active instances resign and release their addresses.
type Stop struct{}

const noInstance InstanceID = -1

func (*Start) instance() InstanceID              { return noInstance }
func (*Tick) instance() InstanceID               { return noInstance }
func (*TrackerChanged) instance() InstanceID     { return noInstance }
func (*PreemptionBarred) instance() InstanceID   { return noInstance }
func (*PreemptionDeferred) instance() InstanceID { return noInstance }
func (*EndStartupDelay) instance() InstanceID    { return noInstance }
func (*Stop) instance() InstanceID               { return noInstance }
func (ev *Advert) instance() InstanceID          { return ev.Instance }
func (ev *SourceChanged) instance() InstanceID   { return ev.Instance }
func (ev *Permit) instance() InstanceID          { return ev.Instance }
func (ev *Refuse) instance() InstanceID          { return ev.Instance }
func (ev *Revoke) instance() InstanceID          { return ev.Instance }
func (ev *Replaced) instance() InstanceID        { return ev.Instance }
func (ev *Takeover) instance() InstanceID        { return ev.Instance }
func (ev *Tentative) instance() InstanceID       { return ev.Instance }
func (ev *Doubted) instance() InstanceID         { return ev.Instance }
func (ev *Succeed) instance() InstanceID         { return ev.Instance }
func (ev *AddressLost) instance() InstanceID     { return ev.Instance }
func (ev *AddressesAdded) instance() InstanceID  { return ev.Instance }
func (ev *Resumed) instance() InstanceID         { return ev.Instance }
func (ev *ExtraAdvert) instance() InstanceID     { return ev.Instance }
func (ev *HoldFailed) instance() InstanceID      { return ev.Instance }
func (ev *Adjusted) instance() InstanceID        { return ev.Instance }

// Action is an output of Router.Step. Only the types of this package implement it. The caller must
// carry actions out in the order in which they are returned:
//   - On becoming Active: SendAdvert, Hold, Announce and StateChanged, for each member of the
//     group in turn. All SendAdvert of one Step may be sent in one batch before the first Hold.
//   - On leaving Active: every SendAdvert of the group with priority 0, then every Release, then
//     every StateChanged. Stop, removal, Revoke and AddressLost send one advert for each member.
//     A fault sends two for the faulty member and one for the others, as keepalived 2.2.7 does.
//     Yielding to another router sends none.
//   - The members' StateChanged come before their group's GroupChanged, except for BACKUP at
//     startup, as in keepalived.
//   - At Start and Stop, reports follow all other actions: first Fault and Stopped, then groups,
//     then Backup.
//
// The slice and the actions are valid until the next call.
type Action interface{ action() }

// SendAdvert sends one advertisement; priority 0 resigns (RFC 9568 section 6.4.3).
type SendAdvert struct {
	Instance InstanceID
	Priority uint8
}

// Hold puts the instance's addresses, routes and rules into the kernel, or is answered by
// HoldFailed.
type Hold struct{ Instance InstanceID }

// Release removes the instance's addresses, routes and rules from the kernel. It also comes once on
// leaving Initialize for Backup or Fault, to clean up after a crashed process.
type Release struct{ Instance InstanceID }

// Announce sends Repeat rounds of gratuitous ARP or unsolicited neighbour advertisements.
type Announce struct {
	Instance InstanceID
	Repeat   int
}

// WantHold asks for permission to take over, because the Active_Down_Timer has expired and the
// group is ready. Without an answer it is repeated after Skew_Time. An advert that keeps any member
// in Backup cancels it, and a later Permit then has no effect.
type WantHold struct {
	Instance InstanceID
	Group    GroupID // NoGroup for a lone instance
	Preempt  bool    // adverts of a lower priority are being heard
}

// StateChanged reports a transition; notifications are made from it.
type StateChanged struct {
	Instance InstanceID
	From, To State
	Priority uint8 // effective
	Reason   string
	Cause    Cause
	// Inherited is set if another instance of this node takes over the addresses, so that no other
	// node should.
	Inherited bool
}

// GroupChanged reports a transition of a sync group.
type GroupChanged struct {
	Group    GroupID
	From, To State
	Reason   string
	Cause    Cause
}

// PriorityChanged reports a change of an instance's effective priority.
type PriorityChanged struct {
	Instance InstanceID
	From, To uint8
	Reason   string
	Tracker  TrackerID // whose new state has changed the priority; empty for any other cause
}

// NoteKind says what a Note is about: something that an operator may want to see.
type NoteKind uint8

// The kinds of note.
const (
	LowerPriorityDiscarded NoteKind = iota // Backup heard a lower priority and lets its timer run
	LowerPriorityRejected                  // Active heard a lower priority and stays (MASTER_RX_LOWER_PRI)
	SameAddress                            // equal priority and equal source address
	PreemptDelayed
	GroupNotReady // the group's other members do not want to be Active yet
	IntervalLearnt
	TwoOwners // priority 255 heard by an Active address owner: two routers are configured as the owner
)

// Note reports something that changes no state.
type Note struct {
	Instance InstanceID
	Kind     NoteKind
	Wire     Wire
	Priority uint8
	Source   netip.Addr // of the advert it is about; invalid where there is none
}

func (*SendAdvert) action()      {}
func (*Hold) action()            {}
func (*Release) action()         {}
func (*Announce) action()        {}
func (*WantHold) action()        {}
func (*StateChanged) action()    {}
func (*GroupChanged) action()    {}
func (*PriorityChanged) action() {}
func (*Note) action()            {}

func (ev *PreemptionExempt) instance() InstanceID { return ev.Instance }
