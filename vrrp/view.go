package vrrp

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// Heard is the last advert heard on one wire; At zero means none.
type Heard struct {
	Source   netip.Addr
	Priority uint8
	Interval time.Duration
	At       Instant
}

// OperatorTracker is the ID of the Contribution that an Adjusted makes.
const OperatorTracker TrackerID = "operator"

// SpreadTracker is the Adjusted.Tracker of the override that raises the holder and the heir in a pool.
// An Active instance that it raises sends an advert at once.
const SpreadTracker TrackerID = "spread"

// Contribution is what one tracker does to an instance's priority.
type Contribution struct {
	ID     TrackerID
	State  TrackerState
	Weight int
	Amount int  // added to the priority now
	Fault  bool // holds the instance in Fault
	Cause  string

	Reverse bool // as in Track
	Value   bool // as in Track
	Number  int  // the current number, if Value is set
}

// Fails reports whether the tracker is a check with the unwanted result, which is Down, or Up with
// Reverse. A number has no result.
func (c *Contribution) Fails() bool {
	if c.Reverse {
		return !c.Value && c.State == Up
	}
	return c.State == Down
}

// Failure identifies a tracker that lowers the priority or withholds its bonus. It is empty for any other
// tracker, and for overrides. Routers on which a tracker fails alike have the same Failure.
func (c *Contribution) Failure() string {
	switch {
	case c.ID == OperatorTracker || c.ID == SpreadTracker || c.Fault:
		return ""
	case c.Value && c.Amount < 0:
		return string(c.ID) + "=" + strconv.Itoa(c.Amount)
	case c.Amount < 0 || (c.Amount == 0 && c.Fails()):
		return string(c.ID)
	}
	return ""
}

// InstanceView is what a Router knows about an instance, for status.
type InstanceView struct {
	ID    InstanceID
	Name  string
	Key   Key
	Group GroupID

	State    State
	Since    Instant
	Reason   string // of the last change of state
	Cause    Cause  // Reason in fields
	Source   netip.Addr
	Priority uint8 // configured
	// Effective is Priority and the sum of all Amounts, clamped to 1..254.
	Effective     uint8
	Contributions []Contribution
	Faults        []string    // every reason for Fault there is now
	FirstFault    Cause       // Faults[0] in fields
	Waiting       []TrackerID // what keeps the instance in Initialize

	Heard [2]Heard // by Wire
	// LearntInterval is Active_Adver_Interval.
	LearntInterval time.Duration
	SkewTime       time.Duration
	DownInterval   time.Duration

	DownAt    Instant // Backup: when the Active_Down_Timer fires
	AdvertAt  Instant // Active: the next advert
	PreemptAt Instant // end of a running preempt delay, or zero
	Verdict   string  // of the last Refuse, while it stands
	Until     Instant // Active: end of the right to hold; zero: none
	Epoch     uint64
}

// GroupView is what a Router knows about a sync group, for status.
type GroupView struct {
	Name    string
	State   State
	Since   Instant
	Members []InstanceID
}

// Instance returns the view of one instance, or false if there is none with this ID.
func (r *Router) Instance(id InstanceID) (InstanceView, bool) {
	i := r.lookup(id)
	if i == nil {
		return InstanceView{}, false
	}
	return r.view(i), true
}

// Instances returns the views of all instances, ordered by ID.
func (r *Router) Instances() (views []InstanceView) {
	views = slices.Grow(views, len(r.instances))
	for _, i := range r.instances {
		if i != nil {
			views = append(views, r.view(i))
		}
	}
	return views
}

// StartupDelayLeft returns for how much longer the Router ignores adverts and takes nothing over.
func (r *Router) StartupDelayLeft(now Instant) time.Duration {
	if !r.delayed(now) {
		return 0
	}
	return r.openAt.Sub(now)
}

// Groups returns the views of all sync groups, ordered by ID.
func (r *Router) Groups() (views []GroupView) {
	for _, g := range r.groups {
		if g == nil {
			continue
		}
		v := GroupView{Name: g.name, State: g.state, Since: g.since}
		for _, m := range g.members {
			v.Members = append(v.Members, m.id)
		}
		views = append(views, v)
	}
	return views
}

// GroupName returns the name of a sync group, or "" if there is none with this ID.
func (r *Router) GroupName(id GroupID) string {
	if id < 0 || int(id) >= len(r.groups) || r.groups[id] == nil {
		return ""
	}
	return r.groups[id].name
}

func (r *Router) view(i *instance) InstanceView {
	v := InstanceView{
		ID: i.id, Name: i.cfg.Name, Key: i.cfg.Key, Group: i.group.id,
		State: i.state, Since: i.since, Reason: i.reason.text, Cause: i.reason.Cause,
		Source: i.source, Priority: i.cfg.Priority, Effective: i.priority,
		Heard: i.heard, LearntInterval: i.learnt, SkewTime: i.skew(), DownInterval: i.down(),
		PreemptAt: i.preemptAt, Verdict: i.verdict,
		Until: i.until, Epoch: i.epoch,
	}
	for fault := range r.faults(i) {
		if v.Faults == nil {
			v.FirstFault = fault.Cause
		}
		v.Faults = append(v.Faults, fault.text)
	}
	if i.state == Active {
		v.AdvertAt = i.due
	} else {
		v.DownAt = i.due
	}
	if w := &i.override; w.Barred != "" || w.Amount != 0 && !i.owner() {
		v.Contributions = append(v.Contributions, Contribution{
			ID: cmp.Or(w.Tracker, OperatorTracker), State: Up, Weight: w.Amount, Amount: w.Amount, Fault: w.Barred != "", Cause: w.Cause,
		})
	}
	for _, t := range i.tracks {
		k := r.trackers[t.ID]
		e := t.effect(k)
		if i.owner() {
			e.amount = 0
		}
		v.Contributions = append(v.Contributions, Contribution{
			ID: t.ID, State: k.state, Weight: t.Weight, Amount: e.amount, Fault: e.fault, Cause: k.cause, Reverse: t.Reverse, Value: t.Value, Number: k.value,
		})
		if e.unknown {
			v.Waiting = append(v.Waiting, t.ID)
		}
	}
	return v
}

// Counters are those of one instance, by keepalived's names where it has them.
type Counters struct {
	AdvertsReceived  uint64 `json:"AdvertsReceived"`
	AdvertsSent      uint64 `json:"AdvertsSent"`
	BecameMaster     uint64 `json:"BecameMaster"`
	ReleasedMaster   uint64 `json:"ReleasedMaster"`
	PacketLenErrors  uint64 `json:"PacketLenErrors"`
	IntervalErrors   uint64 `json:"IntervalErrors"`
	TTLErrors        uint64 `json:"TTLErrors"`
	TypeErrors       uint64 `json:"TypeErrors"`
	AddrListErrors   uint64 `json:"AddrListErrors"`
	VersionErrors    uint64 `json:"VersionErrors"`
	ChecksumErrors   uint64 `json:"ChecksumErrors"`
	AuthTypeInvalid  uint64 `json:"AuthTypeInvalid"`
	AuthTypeMismatch uint64 `json:"AuthTypeMismatch"`
	AuthFailure      uint64 `json:"AuthFailure"`
	AuthExtMissing   uint64 `json:"AuthExtMissing"` // auth_hmac, as the following
	AuthExtMalformed uint64 `json:"AuthExtMalformed"`
	AuthExtKey       uint64 `json:"AuthExtKey"`
	AuthExtInvalid   uint64 `json:"AuthExtInvalid"`
	AuthExtStale     uint64 `json:"AuthExtStale"`
	AuthExtReplay    uint64 `json:"AuthExtReplay"`
	SourceUnknown    uint64 `json:"SourceUnknown"` // not a unicast peer
	OwnerIgnored     uint64 `json:"OwnerIgnored"`  // owner_ignore_adverts
	PriZeroReceived  uint64 `json:"PriZeroReceived"`
	PriZeroSent      uint64 `json:"PriZeroSent"`
	Garp             uint64 `json:"Garp"`
	MeshReceived     uint64 `json:"MeshReceived"`
	MeshSent         uint64 `json:"MeshSent"`
}
