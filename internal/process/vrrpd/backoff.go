package vrrpd

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// immediateRepairs is how many repairs of one object are made without a delay.
	immediateRepairs = 3
	// The delay before each further repair doubles from minRepairDelay to maxRepairDelay.
	minRepairDelay = 500 * time.Millisecond
	maxRepairDelay = 30 * time.Second
	// repairStuckAfter is how long a repair must last for the count to start over.
	repairStuckAfter = time.Minute
)

// repairBackoff slows down repairs that do not stick, so that the daemon never fights another
// program, or the kernel, at full speed. Objects are identified by their name in messages,
// such as "interface vrrp.51". The zero value is ready to use once alarm is set.
type repairBackoff struct {
	alarm   func(text string)
	objects map[string]*repairHistory
	next    vrrp.Instant // when the first delayed repair is due; 0 if there is none
}

// repairHistory describes the recent repairs of one object.
type repairHistory struct {
	count   int
	last    vrrp.Instant
	retry   func() // the delayed repair, or nil
	alarmed bool
}

// notBefore returns the earliest time for the next repair.
func (h *repairHistory) notBefore() vrrp.Instant {
	if h.count < immediateRepairs {
		return h.last
	}
	return h.last.Add(backoff.Delay(minRepairDelay, maxRepairDelay, h.count-immediateRepairs))
}

// delays reports whether the repair of an object has to wait. If so, runDue calls retry later.
func (b *repairBackoff) delays(now vrrp.Instant, object string, retry func()) bool {
	h := b.objects[object]
	if h == nil || h.notBefore() <= now {
		return false
	}
	h.retry, b.next = retry, sooner(b.next, h.notBefore())
	if !h.alarmed {
		h.alarmed = true
		b.alarm(fmt.Sprintf("%s had to be restored %d times in a row, so further repairs are delayed by up to %s. Find the program that changes it.",
			object, h.count, maxRepairDelay))
	}
	return true
}

// record counts a repair of an object.
func (b *repairBackoff) record(now vrrp.Instant, object string) {
	h := b.objects[object]
	if h == nil || now.Sub(h.last) > repairStuckAfter {
		if b.objects == nil {
			b.objects = map[string]*repairHistory{}
		}
		h = &repairHistory{}
		b.objects[object] = h
	}
	h.count++
	h.last, h.retry = now, nil
}

// attempt runs repair now, or when the object's delay is over.
func (b *repairBackoff) attempt(now func() vrrp.Instant, object string, repair func()) {
	if !b.delays(now(), object, func() { b.attempt(now, object, repair) }) {
		b.record(now(), object)
		repair()
	}
}

// forget drops the history of an object, and its delayed repair.
func (b *repairBackoff) forget(object string) { delete(b.objects, object) }

// runDue runs the delayed repairs that are due, and drops histories that have expired.
func (b *repairBackoff) runDue(now vrrp.Instant) {
	b.next = 0
	var due []func()
	for _, object := range slices.Sorted(maps.Keys(b.objects)) {
		switch h := b.objects[object]; {
		case h.retry == nil && now.Sub(h.last) > repairStuckAfter:
			b.forget(object)
		case h.retry == nil:
		case h.notBefore() <= now:
			due, h.retry = append(due, h.retry), nil
		default:
			b.next = sooner(b.next, h.notBefore())
		}
	}
	for _, retry := range due {
		retry()
	}
}
