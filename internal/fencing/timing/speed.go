// Package timing decides how soon a silent holder may be replaced.
//
// Under the quorum policy, a holder is replaced when its lease expires. Every lease can run for the long duration that
// matches VRRP's own timers. ShortDuration decides whether a group of instances may use a shorter
// one, from its failover_speed and from what the node can guarantee, and names the Brake if not.
//
// The package is pure: it does no I/O and reads no clock.
package timing

import (
	"net/netip"
	"time"
)

// Speed is the value of failover_speed: how soon a holder that falls silent is replaced.
// Besides the constants it may be a number of seconds.
type Speed string

// The values of failover_speed.
const (
	// SpeedQuick is a name for 0.4 seconds.
	SpeedQuick Speed = "quick"
	// SpeedAuto is as quick as the node's stall history allows.
	SpeedAuto Speed = "auto"
	// SpeedVRRP waits for VRRP's timers.
	SpeedVRRP Speed = "vrrp"
)

// Time returns the failover time that s names, or 0 if it is neither quick nor a number.
func (s Speed) Time() time.Duration {
	switch s {
	case SpeedQuick:
		return quickTime
	case SpeedAuto, SpeedVRRP, "":
		return 0
	}
	t, err := time.ParseDuration(string(s) + "s")
	if err != nil || t < minTime {
		return 0
	}
	return t
}

// IsTimed reports whether s is quick or a number.
func (s Speed) IsTimed() bool { return s.Time() > 0 }

// Slower reports whether s is slower than o. Times come first, then auto, then vrrp.
func (s Speed) Slower(o Speed) bool {
	if s.IsTimed() {
		return o.IsTimed() && s.Time() > o.Time()
	}
	return s != o && (s == SpeedVRRP || o.IsTimed())
}

// Combine returns the speed of a sync group with instances of both speeds. An explicit speed wins
// over the default, and of two explicit speeds the slower one wins.
func (s Speed) Combine(o Speed) Speed {
	if o.isExplicit() && (!s.isExplicit() || o.Slower(s)) {
		return o
	}
	return s
}

func (s Speed) isExplicit() bool { return s == SpeedVRRP || s.IsTimed() }

// DemotionTimeout is how long a holder that has released its addresses keeps their lease for scripts
// that have not started. The addresses have no holder meanwhile.
//
// Invariant: it is shorter than the timeouts of the commands that wait for a successor, of which the
// shortest is 5 s.
const DemotionTimeout = 3 * time.Second

// Scripts says which notifications an instance has, its sync group's and FIFOs included.
type Scripts struct {
	Promote bool `json:"Promote"`       // something is notified of MASTER
	Demote  bool `json:"Demote"`        // something is notified of BACKUP or FAULT
	End     bool `json:"End,omitempty"` // a script runs for STOP or DELETED only
	// StopDelay is added to DemotionTimeout at a stop. It is 0 unless the lease waits for a notify_stop, which
	// in turn waits for a `notify` script to end or be killed.
	StopDelay time.Duration `json:"StopDelay,omitempty"`
}

// With returns the speed of an instance or group that has these scripts. SpeedAuto means VRRP's
// timing if something is notified of MASTER, because nobody has asked for that to happen sooner.
func (s Speed) With(scripts Scripts) Speed {
	if s == SpeedAuto && scripts.Promote {
		return SpeedVRRP
	}
	return s
}

// Router identifies an instance across nodes, where its name may differ.
type Router struct {
	VRID    uint8
	Address netip.Addr // one of its virtual addresses
}

// PeerSpeed is the speed that another node has configured for an instance.
type PeerSpeed struct {
	Router
	Speed Speed
	Node  string // the node's name
}

// Slowest returns the slowest entry of list for each router.
func Slowest(list []PeerSpeed) map[Router]PeerSpeed {
	slowest := make(map[Router]PeerSpeed, len(list))
	for _, x := range list {
		if had, ok := slowest[x.Router]; !ok || x.Speed.Slower(had.Speed) {
			slowest[x.Router] = x
		}
	}
	return slowest
}
