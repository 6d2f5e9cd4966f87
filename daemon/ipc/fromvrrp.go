package ipc

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Begun announces that the vrrp process is activating generation Gen. The control process does the
// same before it reads on, so that it knows the scripts of a new instance when its first state
// change arrives.
type Begun struct{ Gen int }

// ObjectKind tells instances from sync groups.
type ObjectKind string

// The kinds, in keepalived's words.
const (
	Instance ObjectKind = "INSTANCE"
	Group    ObjectKind = "GROUP"
)

// State reports a state change of an instance or sync group.
type State struct {
	Kind     ObjectKind  `json:"Kind"`
	Name     string      `json:"Name"`
	From     RouterState `json:"From"`
	To       RouterState `json:"To"`
	Priority int         `json:"Priority"` // effective; 0 for a group
	Reason   string      `json:"Reason"`
	Cause    Cause       `json:"Cause,omitzero"` // Reason in fields
	At       time.Time   `json:"At"`
	// RxLowerPri marks keepalived's MASTER_RX_LOWER_PRI, which is not a transition but is notified
	// like one.
	RxLowerPri bool `json:"RxLowerPri,omitempty"`
	// NewPriority marks MASTER_PRIORITY and BACKUP_PRIORITY: a new effective
	// priority in an unchanged state.
	NewPriority bool `json:"NewPriority,omitempty"`
	// Repeated marks a MASTER that stays one after a second holder has gone. Its scripts run again.
	Repeated bool `json:"Repeated,omitempty"`
	Deleted  bool `json:"Deleted,omitempty"` // marks an object that a reload removed
	// Successor keeps holding the addresses of a deleted MASTER on this node. It is zero for none.
	Successor Successor `json:"Successor,omitzero"`
	// Mark identifies the transition in the StateTable.
	Mark Mark `json:"Mark,omitzero"`
}

// ChangesState reports whether s is a transition, and not a notification in an unchanged state.
func (s *State) ChangesState() bool { return !s.RxLowerPri && !s.NewPriority && !s.Repeated }

// Event is an entry for the event log.
type Event struct {
	At       time.Time       `json:"At"`
	Code     reasoncode.Code `json:"Code"`
	Instance string          `json:"Instance"`
	Text     string          `json:"Text"`
}

// UnknownRouter reports the first advert from a sender whose VRID no instance uses on that
// interface.
type UnknownRouter struct {
	Interface string
	Family    int
	VRID      int
	Source    netip.Addr
	Priority  int
	Version   int
}

// Refused reports an advert that an instance rejected. Counter is keepalived's name for the cause.
type Refused struct {
	Instance string
	Counter  string
	From     netip.Addr
}

// Adjusted confirms an Adjust and all earlier ones.
type Adjusted struct{ Seq uint64 }

// Gate lists the interfaces to which the gate is attached; if there are none, there is no gate. The
// control process checks that other programs do not disturb it.
//
// It converts to netif.GatePlaces, which this package cannot import without linking eBPF into clients.
type Gate struct {
	ID  uint16 `json:"ID"`
	TCX bool   `json:"TCX,omitempty"`
	On  []int  `json:"On,omitempty"` // indexes of interfaces
}

// Stall reports a period in which the vrrp process did not run or was not heard. It is measured by
// late timers and by peers, so For is a lower bound.
type Stall struct {
	At   time.Time     `json:"At"`
	For  time.Duration `json:"For"`
	Over bool          `json:"Over,omitempty"` // it was long enough for VRRP's timers to replace a holder
}

// Successor names an instance or a sync group that follows a deleted one.
type Successor struct {
	Kind ObjectKind `json:"Kind"`
	Name string     `json:"Name"`
}
