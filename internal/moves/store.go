package moves

import (
	"maps"
	"slices"
	"time"
	"unique"

	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// maxMemory bounds the record in memory, in bytes.
const maxMemory = 2 * fileSize

// entry is a half with its source.
type entry struct {
	history.Half
	// Origin is the UUID of the node that recorded the half. It is empty for this node, which may not
	// have had one yet.
	Origin string `json:"origin,omitempty"`

	// isOfThisBoot is set if the entry has arrived since the machine booted. Its time then follows the
	// wall clock when that is set.
	isOfThisBoot bool
}

// size estimates the memory of an entry. Names are shared between entries.
func (e *entry) size() int {
	const fixed, perName = 400, 16
	return fixed + len(e.Text) + len(e.Tracker) + perName*len(e.Instances)
}

// halfID identifies a half even after its node has changed its UUID, or its disk was cloned.
type halfID struct {
	node string
	seq  uint64
}

// store is the record in memory.
type store struct {
	entries   []*entry // in the order of arrival
	size      int
	has       map[halfID]bool
	last      map[string]uint64 // by Origin, the highest Seq that was offered
	lostUntil time.Time
	// booted is the wall clock's time of the boot, as of the times in the entries.
	booted time.Time
}

func newStore(now clock.Time) *store {
	return &store{has: map[halfID]bool{}, last: map[string]uint64{}, booted: now.Wall.Add(-now.Since)}
}

// add appends an entry, and reports whether it is new. It drops the oldest entries beyond maxMemory.
func (s *store) add(e *entry, now time.Time) bool {
	s.last[e.Origin] = max(s.last[e.Origin], e.Seq)
	id := halfID{e.Node, e.Seq}
	// An overwritten half must not come back from another member, or it would displace newer ones forever.
	isOverwritten := e.Origin != "" && !e.At.After(s.lostUntil)
	if s.has[id] || isOverwritten {
		return false
	}
	e.Instances = slices.Clone(e.Instances)
	for n, name := range e.Instances {
		e.Instances[n] = unique.Make(name).Value()
	}
	s.has[id] = true
	s.entries = append(s.entries, e)
	s.size += e.size()
	for s.size > maxMemory {
		oldest := s.entries[0]
		s.entries[0] = nil
		s.entries = s.entries[1:]
		s.size -= oldest.size()
		delete(s.has, halfID{oldest.Node, oldest.Seq})
		s.lose(oldest.At, now)
	}
	return true
}

// lose notes that the record is incomplete up to a time. A time in the future is from a wrong clock.
func (s *store) lose(until, now time.Time) {
	if until.After(s.lostUntil) && until.Before(now) {
		s.lostUntil = until
	}
}

// clockNoise is the smallest step of the wall clock that is corrected.
const clockNoise = time.Second

// followClock shifts the times since the boot if the wall clock has been set, as on a machine without a
// battery that boots in 1970. It reports whether it has.
func (s *store) followClock(now clock.Time) bool {
	step := now.Wall.Add(-now.Since).Sub(s.booted)
	if step.Abs() < clockNoise {
		return false
	}
	for n, e := range s.entries {
		if e.isOfThisBoot {
			shifted := *e
			shifted.At = e.At.Add(step)
			s.entries[n] = &shifted
		}
	}
	s.booted = s.booted.Add(step)
	return true
}

// record returns the halves that are complete.
func (s *store) record() history.Record {
	out := history.Record{Halves: make([]*history.Half, 0, len(s.entries)), LostUntil: s.lostUntil}
	for _, e := range s.entries {
		if e.At.After(s.lostUntil) {
			out.Halves = append(out.Halves, &e.Half)
		}
	}
	return out
}

// positions returns the last Seq of each node by UUID. self is this node's.
func (s *store) positions(self string) map[string]uint64 {
	out := maps.Clone(s.last)
	out[self] = max(out[self], out[""])
	delete(out, "")
	return out
}

// after returns the entries that follow another node's positions, all with an Origin.
func (s *store) after(positions map[string]uint64, self string) (out []entry) {
	for _, e := range s.entries {
		x := *e
		if x.Origin == "" {
			x.Origin = self
		}
		if x.Seq > positions[x.Origin] {
			out = append(out, x)
		}
	}
	return out
}
