package vrrp

import (
	"net/netip"
	"slices"
	"time"
)

// Instant is a point on the monotonic clock in nanoseconds. As a deadline the zero Instant means
// "never".
type Instant int64

// Add returns the instant d later.
func (i Instant) Add(d time.Duration) Instant { return i + Instant(d) }

// Sub returns the duration from o to i.
func (i Instant) Sub(o Instant) time.Duration { return time.Duration(i - o) }

// Earliest returns the first of several deadlines, or zero if none is set.
func Earliest(deadlines ...Instant) (first Instant) {
	for _, at := range deadlines {
		if at != 0 && (first == 0 || at < first) {
			first = at
		}
	}
	return first
}

// InstanceID identifies an instance within one Router, across reloads. IDs are small, so the caller
// may use them as slice indexes.
type InstanceID int32

// GroupID identifies a sync group within one Router.
type GroupID int32

// NoGroup is the GroupID of an instance that is in no sync group.
const NoGroup GroupID = -1

// TrackerID identifies a tracked condition, such as "script:chk_nginx", "link:eth0" or
// "source:VI_1". The Router does not interpret it.
type TrackerID string

// State is the state of an instance or of a sync group.
type State uint8

// The states. RFC 9568 counts Fault and Stopped as Initialize, but keepalived's scripts and dumps
// distinguish them.
const (
	Initialize State = iota
	Backup
	Active
	Fault
	Stopped
)

var stateNames = [...]string{Initialize: "INIT", Backup: "BACKUP", Active: "MASTER", Fault: "FAULT", Stopped: "STOP"}

// String returns keepalived's word for the state.
func (s State) String() string { return stateNames[s] }

// Owner is the priority of the address owner (RFC 9568 section 5.2.4).
const Owner = 255

// Wire is the path on which an advertisement came in.
type Wire uint8

// LAN is VRRP's own path, multicast or unicast. Mesh is the peer link: the
// same advertisement carried between joined nodes.
const (
	LAN Wire = iota
	Mesh
)

// Key identifies an instance across reloads.
type Key struct {
	Family    uint8 // 4 or 6: the family of the adverts
	VRID      uint8
	Interface string
	Unicast   bool
	// the configured source of a unicast instance; a multicast one may change its source
	Source netip.Addr
	// Peer is the first unicast peer or the multicast group, if that is needed to tell two
	// instances with one VRID apart.
	Peer netip.Addr
	// FaultOnly is the name of an instance that must stay in Fault, because another one has its
	// VRID or it has no peer. It makes the Key unique. A tracker that stays Down gives the reason.
	FaultOnly string
}

// Config is the whole desired state of a Router.
type Config struct {
	Instances []InstanceConfig
	Groups    []GroupConfig
	// StartupDelay is the time after Start during which adverts are ignored and no timer runs, not
	// even an address owner's (vrrp_startup_delay).
	StartupDelay time.Duration
	// MayBeOld is not used by the Router. It tells the shell that other nodes may run a newer
	// configuration, with the same addresses in other virtual routers, so that this node must yield
	// to any host that has them.
	MayBeOld bool
}

// DefaultDownTimerAdverts is the InstanceConfig.DownTimerAdverts of RFC 9568.
const DefaultDownTimerAdverts = 3

// InstanceConfig is one virtual router. Durations have microsecond resolution
// at most on the wire side; priorities are 1 to 255.
type InstanceConfig struct {
	Name string
	Key  Key

	Version        uint8 // 2 or 3
	Priority       uint8 // configured priority; Owner never changes
	WantBackup     bool  // `state BACKUP`, with which an address owner waits like any backup
	AdvertInterval time.Duration
	// DownTimerAdverts is the number of silent intervals after which the Active router is
	// considered dead (3 in RFC 9568 section 6.1).
	DownTimerAdverts int

	NoPreempt    bool
	PreemptDelay time.Duration

	HigherPrioSendAdvert bool // one advert before yielding to a higher priority
	LowerPrioNoAdvert    bool // do not answer a lower-priority advert

	// TimerExpiredBackup is the highest priority of the other routers, or 0 to disable
	// timer_expired_backup. If the Adver_Timer fires so late that such a router must have taken
	// over, the instance enters Backup without another advert. This is useful only with NoPreempt.
	TimerExpiredBackup uint8

	// Source is the address that adverts are sent from; it decides between equal priorities. It may
	// be invalid until SourceChanged.
	Source netip.Addr

	Announce AnnounceConfig
	Trackers []Track

	// AskPermit makes the Router emit WantHold and wait for Permit or Refuse.
	AskPermit bool

	// Heir is for a reload that all routers get, and in which this instance follows one with another
	// Key. If it replaces an Active one of the same name, it waits only for Skew_Time, as after a
	// resignation. See also Transfer.
	Heir bool
}

// Equal reports whether all fields are equal.
func (c *InstanceConfig) Equal(o *InstanceConfig) bool {
	return c.Name == o.Name && c.Key == o.Key && c.Version == o.Version && c.Priority == o.Priority && c.WantBackup == o.WantBackup &&
		c.AdvertInterval == o.AdvertInterval && c.DownTimerAdverts == o.DownTimerAdverts && c.NoPreempt == o.NoPreempt &&
		c.PreemptDelay == o.PreemptDelay && c.HigherPrioSendAdvert == o.HigherPrioSendAdvert && c.LowerPrioNoAdvert == o.LowerPrioNoAdvert &&
		c.TimerExpiredBackup == o.TimerExpiredBackup && c.Source == o.Source && c.Announce == o.Announce &&
		slices.Equal(c.Trackers, o.Trackers) && c.AskPermit == o.AskPermit && c.Heir == o.Heir
}

// AnnounceConfig says how often an Active router announces its addresses by
// gratuitous ARP or unsolicited neighbour advertisements.
type AnnounceConfig struct {
	Repeat          int           // per set, on becoming Active
	Delay           time.Duration // before the second set; 0: no second set
	Refresh         time.Duration // periodic refresh while Active; 0: none
	RefreshRepeat   int
	LowerPrioRepeat int           // per set, after a lower-priority advert
	LowerPrioDelay  time.Duration // before its second set; 0: none
}

// Track binds a tracker to an instance or a group. With weight 0, the condition being down means
// Fault. Reverse follows keepalived: it negates the amount of a weight, and for weight 0 the
// condition.
type Track struct {
	ID      TrackerID
	Weight  int
	Reverse bool
	// Value says that the tracker carries a number (track_file), which is multiplied by Weight.
	Value bool
	// Late says that the tracker's state is first known some time after startup, as a script's is.
	Late bool
	// Grouped says that the weight counts in a sync group too, as those of
	// interfaces and processes do for keepalived.
	Grouped bool
}

// GroupConfig is a sync group: its members change state together.
type GroupConfig struct {
	Name    string
	Members []string // instance names
	// TrackWeights keeps the members' weighted trackers (sync_group_tracking_weight). Without it,
	// or if a member is an address owner, the Router drops them, except that a Value tracker of
	// weight 1 gets weight 0. keepalived also gives interfaces weight 0. The caller has to do that,
	// since the Router does not know a tracker's type.
	TrackWeights bool
	Trackers     []Track
}
