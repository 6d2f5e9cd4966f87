// Package events keeps a node's event log, which `keepmesh events` prints and can follow. The
// newest events are in memory. After Keep they are also written to two files of bounded size, which
// survive restarts.
// A Log is safe for concurrent use. Adding an event never waits for the disk.
package events

import (
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const capacity = 4096 // how many events are in memory

const clockNoise = time.Second // a smaller shift between the two clocks is measurement noise

// corrected adjusts the event's time if the wall clock has been set since, as on a machine without
// a battery that boots in 1970.
func (e Event) corrected(now clock.Time) Event {
	if e.boot != "" && e.boot == now.Boot {
		set := now.Wall.Add(-now.Since).Sub(e.At.Add(-e.up))
		if set.Abs() >= clockNoise {
			e.At = e.At.Add(set.Round(clockNoise / 100))
		}
	}
	return e
}

// Log is the event log of one node.
type Log struct {
	mu     sync.Mutex
	events []Event // sorted by Seq
	next   uint64  // sequence number of the next event
	wake   chan struct{}
	disk   *disk // nil before Keep and after Close
	kinds  map[string]uint64
	clock  func() clock.Time

	lastUnsaved uint64 // the Seq of the last event that the disk has not taken
	lastLost    Event  // the last event that has left the memory while some were unsaved; zero if none has
}

// NewLog returns an empty log in memory.
func NewLog() *Log {
	return &Log{next: 1, wake: make(chan struct{}), kinds: map[string]uint64{"ALARM": 0}, clock: clock.Now}
}

// maxText limits a text, in bytes. Readers accept lines of 1 MiB, and JSON may expand one byte to
// six.
const maxText = 64 << 10

// Add numbers an event and appends it. An overlong text is truncated.
func (l *Log) Add(e Event) {
	if len(e.Text) > maxText {
		e.Text = e.Text[:maxText] + " ..."
	}
	now := l.clock()
	e.boot, e.up = now.Boot, now.Since-now.Wall.Sub(e.At)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.putLocked(e)
	l.kinds[e.Kind]++
	close(l.wake)
	l.wake = make(chan struct{})
}

func (l *Log) putLocked(e Event) {
	e.Seq = l.next
	l.next++
	if len(l.events) == capacity {
		if l.events[0].Seq <= l.lastUnsaved {
			l.lastLost = l.events[0]
		}
		l.events = l.events[1:]
	}
	l.events = append(l.events, e)
	var queue chan Event // nil takes nothing
	if l.disk != nil {
		queue = l.disk.queue
	}
	select {
	case queue <- e:
	default:
		l.lastUnsaved = e.Seq
	}
}

// LostUntil returns the time of the last event that newer ones have displaced, or zero if there is none.
// It reads the disk.
func (l *Log) LostUntil() (until time.Time) {
	l.mu.Lock()
	lost, disk := l.lastLost, l.disk
	l.mu.Unlock()
	now := l.clock()
	if lost.Seq != 0 {
		until = lost.corrected(now).At
	}
	if disk == nil {
		return until
	}
	for oldest := range readStored(disk.dir, new(error)) {
		if !oldest.Previous.IsZero() {
			previous := oldest.Previous.Add(oldest.corrected(now).At.Sub(oldest.At))
			if previous.After(until) {
				until = previous
			}
		}
		break
	}
	return until
}

// Since returns the events with a Seq above seq that happened at or after from, oldest first, and a
// channel that is closed when the next event is added. The disk is read only if from is older than
// the events in memory, and line by line, so a slow reader costs no memory. A seq that has not been
// reached yet belongs to a lost log, and is treated as 0.
func (l *Log) Since(seq uint64, from time.Time) (iter.Seq[Event], <-chan struct{}) {
	l.mu.Lock()
	held, wake, disk := l.events, l.wake, l.disk
	if seq >= l.next {
		seq = 0
	}
	l.mu.Unlock()
	now := l.clock()
	return func(yield func(Event) bool) {
		if disk != nil && len(held) > 0 && !from.IsZero() && from.Before(held[0].corrected(now).At) && seq+1 < held[0].Seq {
			// Skip what cannot be read.
			for e := range readAll(disk.dir, new(error)) {
				if e = e.corrected(now); e.Seq <= seq || e.Seq >= held[0].Seq || e.At.Before(from) {
					continue
				}
				if seq = e.Seq; !yield(e) {
					return
				}
			}
		}
		for _, e := range held {
			e = e.corrected(now)
			if e.Seq > seq && !e.At.Before(from) && !yield(e) {
				return
			}
		}
	}, wake
}

// Kinds returns the number of events of each kind since the process started.
func (l *Log) Kinds() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.kinds)
}
