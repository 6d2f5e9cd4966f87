package reassign

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// This file checks that an address comes to rest after one fault, however slow its provider is.

// slowness is a provider that carries out every move after a constant delay.
type slowness struct {
	delay time.Duration
	// timeout is when a move that is not done gets an unknown result, from the caller's timeout or from a
	// gateway.
	timeout time.Duration
	accepts bool // it accepts a move at once, so nothing times out
	locks   bool // it rejects moves while one is under way
}

func (w *world) moveSlowly(i *instance, x *simNode, a *Move) {
	slow, m := w.cloud.slow, i.on[x.id].machine
	var err error
	replyAfter := slow.delay
	switch {
	case slow.locks && w.now < i.busy:
		w.answer(x, 0, func() { m.Moved(w.now, a.ID, &provider.Error{Kind: provider.Busy, Words: "locked"}) })
		return
	case slow.accepts:
		replyAfter = 0
	case slow.delay > slow.timeout:
		replyAfter, err = slow.timeout, &provider.Error{Kind: provider.Uncertain, IsServerError: slow.timeout < time.Second, Words: "timeout"}
	}
	w.say("node %d moves %s to %s (%s): %v", x.id+1, i.address, a.To, a.Why, err)
	i.busy = w.now + slow.delay
	w.after(slow.delay, func() {
		if i.at != a.To {
			w.assign(i, a.To)
		}
	})
	w.answer(x, replyAfter, func() { m.Moved(w.now, a.ID, err) })
}

// The bounds after one fault.
const (
	// maxChanges allows the takeover, a handback, and a planned move to a better node that crosses them.
	maxChanges   = 4
	maxHandbacks = 1
	restTime     = 6 * time.Minute // until the address is at rest
	// A move that takes longer than switchTime counts as failed, so wider bounds apply.
	switchTime    = 90 * time.Second
	overdueFactor = 5
)

// slowWorld returns a settled world whose provider then becomes slow. The delay lies around one of our
// timeouts.
func slowWorld(s uint64) *world {
	w := newWorld(s, 2+int(s%2), 1)
	w.cloud.confirms = w.rand.IntN(2) == 0
	w.until(time.Minute + time.Duration(w.rand.IntN(150))*tick)
	timeout := []time.Duration{0, 5 * time.Second, 5 * time.Second, 15 * time.Second, time.Minute}[w.rand.IntN(5)]
	around := []time.Duration{strandedTime, timeout, timeout, 2 * timeout, settling, resignTime, fastPollPeriod, switchTime}[w.rand.IntN(8)]
	w.cloud.slow = &slowness{
		delay:   max(around*time.Duration(70+w.rand.IntN(80))/100, tick).Truncate(tick),
		timeout: timeout, accepts: w.rand.IntN(5) == 0, locks: w.rand.IntN(3) == 0,
	}
	w.say("the provider becomes slow: %+v", *w.cloud.slow)
	return w
}

// oneFault makes the holder fail once, or hand the address over.
func (w *world) oneFault(mayPlan bool) {
	holder, lasts := w.nodes[0], time.Duration(20+w.rand.IntN(60))*tick
	kind := w.rand.IntN(5)
	if kind == 0 && mayPlan {
		w.order(holder, w.nodes[1])
		return
	}
	if isPreempted := w.rand.IntN(3) == 0; isPreempted {
		holder.priority = 10
	}
	w.nopreempt = w.rand.IntN(2) == 0 || !mayPlan
	w.say("node 1 fails for %s, with priority %d; nopreempt: %t", lasts, holder.priority, w.nopreempt)
	switch kind {
	case 1:
		w.die(holder)
		w.after(lasts, func() { w.boot(holder) })
	case 2:
		w.failCheck(holder)
		w.after(lasts, func() { holder.checkFails = false })
	default:
		w.pause(holder)
		w.after(lasts, func() { w.wake(holder) })
	}
}

func searchRest(s uint64) (*world, error) {
	w := slowWorld(s)
	w.changes, w.terms = 0, 0
	// A planned move that takes too long is undone, and tried again with a backoff of up to an hour.
	isInTime := w.cloud.slow.delay < switchTime-2*fastPoll
	factor := phrase.Either(isInTime, 1, overdueFactor)
	w.oneFault(isInTime)
	w.until(w.now + time.Duration(factor)*restTime)
	rested := []int{w.changes, w.terms}
	w.until(w.now + restTime)
	switch {
	case !slices.Equal(rested, []int{w.changes, w.terms}):
		return w, fmt.Errorf("the address does not come to rest: %d moves and %d handbacks so far", w.changes, w.handbacks)
	case w.handbacks > factor*maxHandbacks:
		return w, fmt.Errorf("%d handbacks", w.handbacks)
	case max(w.changes, w.terms) > factor*maxChanges:
		return w, fmt.Errorf("%d moves and %d takeovers", w.changes, w.terms)
	}
	return w, w.settled()
}

func TestAddressComesToRestWithASlowProvider(t *testing.T) {
	for s := range searchSeeds(t, 2) {
		w, err := searchRest(s)
		if err != nil {
			t.Errorf("seed %d, %+v: %v", s, *w.cloud.slow, err)
		}
		if *seed != 0 {
			t.Log(strings.Join(w.trace, "\n"))
		}
	}
}
