package events

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Merge interleaves the events of several nodes by time. Each node's events keep their order, even
// if its clock jumped. It buffers one event for each node.
func Merge(nodes ...iter.Seq[Event]) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		heads := make([]head, 0, len(nodes))
		for _, n := range nodes {
			next, stop := iter.Pull(n)
			defer stop()
			h := head{next: next}
			if h.advance() {
				heads = append(heads, h)
			}
		}
		for len(heads) > 0 {
			first := 0
			for n := range heads {
				if heads[n].before(&heads[first]) {
					first = n
				}
			}
			if !yield(heads[first].Event) {
				return
			}
			if !heads[first].advance() {
				heads = append(heads[:first], heads[first+1:]...)
			}
		}
	}
}

// head is a node's next event in a Merge.
type head struct {
	Event
	key  time.Time // the event's time, but never before that of its predecessor
	next func() (Event, bool)
}

func (h *head) advance() (ok bool) {
	if h.Event, ok = h.next(); ok && h.At.After(h.key) {
		h.key = h.At
	}
	return ok
}

func (h *head) before(other *head) bool {
	c := h.key.Compare(other.key)
	return c < 0 || c == 0 && strings.Compare(h.Node, other.Node) < 0
}

// Sorter moves each AddressesSilenced event back to its time. A node that was frozen records it late,
// possibly after other events. The zero value is ready to use.
type Sorter struct{ waiting []Event }

// Add takes the next event, and returns those whose place is final. It holds back as many as a Log has in memory.
func (s *Sorter) Add(e Event) []Event {
	at := len(s.waiting)
	for e.Reason == reasoncode.AddressesSilenced && at > 0 && s.waiting[at-1].At.After(e.At) {
		at--
	}
	s.waiting = slices.Insert(s.waiting, at, e)
	final := s.waiting[:max(len(s.waiting)-capacity, 0)]
	s.waiting = s.waiting[len(final):]
	return final
}

// Flush returns the remaining events.
func (s *Sorter) Flush() []Event {
	rest := s.waiting
	s.waiting = nil
	return rest
}
