package track

import (
	"maps"
	"slices"
	"sync"

	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// outbox emits events from one goroutine, so that a slow receiver blocks neither the watchers nor
// Apply. It keeps only the latest event of each ID, which replaces one that is still queued.
type outbox struct {
	mu     sync.Mutex
	order  []string // the IDs of the queued events
	events map[string]func()
	wake   wakeup.Bell
	quit   chan struct{}
}

func newOutbox() *outbox {
	o := &outbox{events: map[string]func(){}, wake: wakeup.New(), quit: make(chan struct{})}
	go o.run()
	return o
}

// put stores the event of an ID, and queues it if changed is set.
func (o *outbox) put(id string, event func(), changed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events[id] = event
	if changed {
		o.enqueue(id)
	}
}

// Announce emits the last event of every ID again, for a receiver that has restarted.
func (o *outbox) Announce() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.enqueue(slices.Sorted(maps.Keys(o.events))...)
}

func (o *outbox) enqueue(ids ...string) {
	for _, id := range ids {
		if !slices.Contains(o.order, id) {
			o.order = append(o.order, id)
		}
	}
	o.wake.Ring()
}

// drop forgets an id that is no longer configured.
func (o *outbox) drop(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.events, id)
	o.order = slices.DeleteFunc(o.order, func(other string) bool { return other == id })
}

// take returns the oldest queued event, or nil if there is none or the outbox is closed.
func (o *outbox) take() func() {
	select {
	case <-o.quit:
		return nil
	default:
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.order) == 0 {
		return nil
	}
	id := o.order[0]
	o.order = o.order[1:]
	return o.events[id]
}

func (o *outbox) run() {
	for {
		select {
		case <-o.quit:
			return
		case <-o.wake:
		}
		for event := o.take(); event != nil; event = o.take() {
			event()
		}
	}
}

// close stops the delivery, but does not wait for a running event.
func (o *outbox) close() { close(o.quit) }
