package reassign

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// The bounds of recovery, from the last change of the faults.
const (
	// inPlaceBound applies if the provider has the address at a healthy node.
	inPlaceBound = 30 * time.Second
	// moveBound applies if the address has to move. Two holders in a row may get no reply for 90 s.
	moveBound = 4 * time.Minute
)

// lastingFault begins a random fault, and returns its name and the function that ends it. Half of the
// faults of a node hit the holder.
func (w *world) lastingFault() (name string, end func()) {
	x := w.nodes[w.rand.IntN(len(w.nodes))]
	if holder := slices.IndexFunc(w.on, func(s *side) bool { return s.holds }); holder >= 0 && w.rand.IntN(2) == 0 {
		x = w.nodes[holder]
	}
	set := func(flag *bool) func() {
		*flag = true
		return func() { *flag = false }
	}
	add := func(to map[int]bool) func() {
		to[x.id] = true
		return func() { delete(to, x.id) }
	}
	node := fmt.Sprint("node ", x.id+1)
	switch kind := w.rand.IntN(12); {
	case kind <= 1:
		return "the API is down", set(&w.cloud.down)
	case kind == 2:
		return "the API postpones all moves", set(&w.cloud.locked)
	case kind == 3:
		return "the API refuses moves", set(&w.stays)
	case kind == 4:
		return node + " has no API", add(w.cloud.deaf)
	case kind == 5:
		return node + " may only read", add(w.cloud.barred)
	case kind == 6:
		return node + " gets no reply to moves", add(w.cloud.mute)
	case kind <= 8:
		w.failCheck(x)
		return node + " fails its check", func() { x.checkFails = false }
	case slices.ContainsFunc(w.nodes, func(o *simNode) bool { return !o.up }):
		return "nothing", func() {}
	case kind == 9:
		w.die(x)
		return node + " is off", func() { w.boot(x) }
	}
	w.pause(x)
	return node + " is paused", func() { w.wake(x) }
}

// failCheck puts a node into FAULT.
func (w *world) failCheck(x *simNode) {
	x.checkFails = true
	for _, i := range w.all {
		if i.on[x.id].holds {
			w.resign(i, x)
		}
	}
}

// pause stops a node, which loses its instances but keeps its memory.
func (w *world) pause(x *simNode) {
	for _, i := range w.all {
		w.hold(i, x, false)
	}
	x.up = false
}

func (x *simNode) isHealthy() bool { return x.up && !x.checkFails }

// isServed reports whether the provider sends the clients to a holder.
func (w *world) isServed(i *instance) bool {
	return slices.ContainsFunc(w.nodes, func(x *simNode) bool { return x.up && i.on[x.id].holds && target(x.id) == i.at })
}

// recoveryBound returns how soon the clients have to be served, or never if no node could serve them.
func (w *world) recoveryBound(i *instance) time.Duration {
	bound := never
	for _, x := range w.nodes {
		mayWrite := w.reaches(x) && !w.cloud.barred[x.id] && !w.cloud.mute[x.id]
		if x.isHealthy() && i.at == target(x.id) {
			return inPlaceBound
		}
		if x.isHealthy() && mayWrite && !w.cloud.locked && !i.stays {
			bound = moveBound
		}
	}
	return bound
}

// claimsService reports whether status would call the instance served.
func (i *instance) claimsService() bool {
	return slices.ContainsFunc(i.on, func(s *side) bool {
		isAway := func(a addressState) bool { return a.place.Known && a.place.At != s.machine.self }
		return s.holds && !slices.ContainsFunc(s.machine.addresses, isAway) && !s.machine.View().Unconfirmed
	})
}

// searchRecovery injects a few faults, of which some never end. It then checks that the clients are
// served if any node could serve them, and that no holder claims so otherwise.
func searchRecovery(s uint64) (*world, error) {
	w := newWorld(s, 2+int(s%2), 1+int(s/2%2))
	w.cloud.confirms = w.rand.IntN(2) == 0
	if late := w.nodes[0]; w.rand.IntN(4) == 0 {
		w.die(late)
		w.after(time.Duration(w.rand.IntN(40))*time.Second, func() { w.boot(late) })
	}
	w.until(10 * time.Second)
	lastChange := 40 * time.Second
	for range 2 + w.rand.IntN(5) {
		w.until(w.now + time.Duration(w.rand.IntN(100))*tick)
		name, end := w.lastingFault()
		w.say("%s", name)
		lastChange = max(lastChange, w.now)
		if w.rand.IntN(2) == 0 {
			continue
		}
		lasts := time.Duration(1+w.rand.IntN(40)) * time.Second
		lastChange = max(lastChange, w.now+lasts)
		w.after(lasts, func() {
			w.say("no longer: %s", name)
			end()
		})
	}
	w.until(lastChange + inPlaceBound)
	return w, w.checkRecovery(lastChange)
}

// checkRecovery runs the world until well after the bounds.
func (w *world) checkRecovery(lastChange time.Duration) error {
	const handoverGap = 5 * time.Second // a planned move may still interrupt the service
	servedAt := map[*instance]time.Duration{}
	for _, i := range w.all {
		servedAt[i] = w.now
	}
	for ; w.now < lastChange+moveBound+time.Minute; w.step() {
		for _, i := range w.all {
			if w.isServed(i) {
				servedAt[i] = w.now
			}
			if w.now-servedAt[i] <= handoverGap {
				continue
			}
			if bound := w.recoveryBound(i); w.now-lastChange > bound {
				return fmt.Errorf("%s is not served within %s", i.address, bound)
			}
			if hasJustMoved := w.now < i.busy+handoverGap; i.claimsService() && !hasJustMoved {
				return fmt.Errorf("%s is not served, but its holder claims that it is", i.address)
			}
		}
	}
	return nil
}

func TestServiceRecoversUnderLastingFaults(t *testing.T) {
	for s := range searchSeeds(t, 5) {
		w, err := searchRecovery(s)
		if err != nil {
			t.Errorf("seed %d: %v", s, err)
		}
		if *seed != 0 {
			t.Log(strings.Join(w.trace, "\n"))
		}
	}
}
