package status

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// Replaced is the failover time of an instance that uses a lease: how soon a silent holder is
// replaced.
type Replaced struct {
	WithinMS int64 `json:"within_ms"`
	// Why is a code for what prevents a faster failover, and Text explains it to people. Both are
	// empty if nothing does.
	Why  string `json:"why,omitempty"`
	Text string `json:"text,omitempty"`
}

// Stays reports whether the limit is a property of the machine, which will not pass by itself.
func (x *Replaced) Stays() bool {
	return x.Why == string(timing.BrakeUnscheduled) || x.Why == string(timing.BrakeUngated)
}

// Failover predicts what happens if the holder of an instance dies now. Every statement about a
// successor, a failover time or a tolerated loss is derived from it.
type Failover struct {
	Successor string `json:"successor,omitempty"` // empty: no member takes over
	// The successor takes over no sooner than AfterMS and no later than WithinMS. AfterMS is 0 if
	// a lease decides the time.
	AfterMS  int64 `json:"after_ms,omitempty"`
	WithinMS int64 `json:"within_ms,omitempty"`
	// Blocked says why no backup would get a lease, or the addresses from a cloud provider.
	Blocked string `json:"blocked,omitempty"`
}

// Stretch is a period in which one node, or nobody, held an instance. In the gaps between stretches
// the holder is unknown.
type Stretch struct {
	Node string    `json:"node"` // empty: nobody
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Why  string    `json:"why,omitempty"`
}

// Course is the timeline of one instance: who held it when.
type Course struct {
	Instance  string    `json:"instance"`
	Stretches []Stretch `json:"stretches"`
}
