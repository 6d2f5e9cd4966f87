// Package stallhistory remembers a node's longest stall of each day for 100 days, and derives from that
// how soon the node may be replaced when it falls silent.
//
// A stall that exceeded VRRP's own timers is kept separately and does not count. A cable that was
// pulled for a minute causes a failover at any speed, and says nothing about the short pauses that
// only a quick failover would react to.
//
// Days are counted in elapsed time while the history is kept. Setting the clock, or powering the
// machine off, does not age it.
//
// The package is pure: the caller says how much time has passed, and reads and writes the file.
package stallhistory

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
)

// Days is how long a stall is remembered. Learning is how many days a new history needs before it
// allows a quicker failover, so that it has seen the nightly and weekly jobs.
const (
	Days     = 100
	Learning = 8

	day = 24 * time.Hour
)

// Shortest is the failover time of a node that has never stalled.
const Shortest = 360 * time.Millisecond

// Stall is a period in which the node did not run, or was not heard.
type Stall struct {
	After time.Duration // the age of the history when the stall ended
	At    time.Time     // the wall clock at that time
	For   time.Duration
	Over  bool // it exceeded VRRP's timers, so a holder would have been replaced anyway
}

func (s *Stall) day() int64 { return int64(s.After / day) }

// History is the stall history of one node. The zero value is an empty one.
type History struct {
	kept time.Duration
	days []Stall // oldest first; at most one per day and value of Over
}

// Elapse ages the history by d and drops the stalls that are too old.
func (r *History) Elapse(d time.Duration) {
	r.kept += max(d, 0)
	today := int64(r.kept / day)
	for len(r.days) > 0 && today-r.days[0].day() > Days {
		r.days = r.days[1:]
	}
}

// Add records a stall that has just ended, with At, For and Over set. It reports whether the stall
// is the longest of its day and kind, and so was kept.
func (r *History) Add(s Stall) bool {
	s.After = r.kept
	for n := len(r.days) - 1; n >= 0 && r.days[n].day() == s.day(); n-- {
		if d := &r.days[n]; d.Over == s.Over {
			if d.For >= s.For {
				return false
			}
			r.days = append(r.days[:n], r.days[n+1:]...)
			break
		}
	}
	r.days = append(r.days, s)
	return true
}

// Longest returns the longest stall, the latest of equal ones, or nil if there is none.
func (r *History) Longest() *Stall { return r.longest(func(*Stall) bool { return true }) }

func (r *History) longest(counts func(*Stall) bool) (out *Stall) {
	for n := range r.days {
		if s := &r.days[n]; counts(s) && (out == nil || s.For >= out.For) {
			out = s
		}
	}
	return out
}

// FailoverTime returns how soon the node may be replaced when it falls silent: twice the longest
// stall within VRRP's timers, and at least Shortest. cause is that stall, or nil. While the history
// is still learning, it returns 0, which means VRRP's own timers.
func (r *History) FailoverTime() (after time.Duration, cause *Stall) {
	cause = r.longest(func(s *Stall) bool { return !s.Over })
	if r.kept < Learning*day {
		return 0, cause
	}
	if cause == nil {
		return Shortest, nil
	}
	return max(2*cause.For, Shortest), cause
}

// LearningLeft returns how much of the learning period remains.
func (r *History) LearningLeft() time.Duration { return max(0, Learning*day-r.kept) }

// Continue appends a newer history, such as the stalls since startup, to this one.
func (r *History) Continue(since *History) {
	var passed time.Duration
	for _, s := range since.days {
		r.Elapse(s.After - passed)
		r.Add(s)
		passed = s.After
	}
	r.Elapse(since.kept - passed)
}

// Owner identifies whose history a file has. The history of another machine or another identity is
// not used.
type Owner struct {
	Node    string             `json:"node"` // UUID
	Machine clonecheck.Machine `json:"machine"`
}

// ErrForeign is returned for a file with another Owner.
var ErrForeign = errors.New("the file belongs to another node or machine")

// file is the stored form of a History. Whole seconds and milliseconds keep it to a few kB.
type file struct {
	Owner
	Seconds int64   `json:"kept_s"`
	Stalls  []entry `json:"standstills"`
}

type entry struct {
	After int64     `json:"after_s"`
	At    time.Time `json:"at"`
	MS    int64     `json:"ms"`
	Over  bool      `json:"over,omitempty"`
}

// Encode returns the content of the file.
func (r *History) Encode(o Owner) ([]byte, error) {
	f := file{Owner: o, Seconds: int64(r.kept / time.Second), Stalls: make([]entry, len(r.days))}
	for n, s := range r.days {
		f.Stalls[n] = entry{int64(s.After / time.Second), s.At.UTC().Truncate(time.Second), s.For.Milliseconds(), s.Over}
	}
	return json.Marshal(&f)
}

// the most seconds that a file may have; more would overflow a time.Duration
const maxSeconds = int64(200 * 365 * day / time.Second)

// Decode parses a file, which must belong to the given owner.
func Decode(text []byte, o Owner) (History, error) {
	var f file
	if err := json.Unmarshal(text, &f); err != nil {
		return History{}, fmt.Errorf("the file is damaged: %w", err)
	}
	if place := o.Machine.Compare(&f.Machine, nil); f.Node != o.Node || place != clonecheck.Here && place != clonecheck.Kin {
		return History{}, ErrForeign
	}
	var r History
	before := int64(0)
	for n, e := range f.Stalls {
		if e.After < before || e.After > min(f.Seconds, maxSeconds) || e.MS <= 0 || e.MS/1000 > maxSeconds {
			return History{}, fmt.Errorf("the file is damaged; its entry %d is invalid", n+1)
		}
		r.Elapse(time.Duration(e.After-before) * time.Second)
		r.Add(Stall{At: e.At, For: time.Duration(e.MS) * time.Millisecond, Over: e.Over})
		before = e.After
	}
	if f.Seconds < before || f.Seconds > maxSeconds {
		return History{}, fmt.Errorf("the file is damaged; an age of %d s is invalid", f.Seconds)
	}
	r.Elapse(time.Duration(f.Seconds-before) * time.Second)
	return r, nil
}
