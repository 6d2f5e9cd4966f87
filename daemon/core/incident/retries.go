package incident

import (
	"maps"
	"time"

	"github.com/keepmesh/keepmesh/internal/backoff"
)

// The pause after a failed delivery doubles from firstRetry to maxRetry.
const (
	firstRetry = 5 * time.Second
	maxRetry   = time.Minute
)

// Retries schedules the deliveries of one channel. The zero value is ready to use.
type Retries struct {
	failures map[ID]failure
	serial   int // counts the failed attempts
}

type failure struct {
	count  int
	next   time.Time
	serial int // Retries.serial at the last attempt
}

// Next returns the oldest message that is due on a channel, and the node that should deliver it.
// Attempts take turns among the senders, since only some may reach the relay or the webhook.
//
// A failing message holds up only later ones with its reason. If some recipients have it, the next
// one follows each of its attempts instead, so that they get that too, and all get them in order.
func (r *Retries) Next(l *Ledger, c Channels, senders []string, now time.Time) (m Message, sender string, ok bool) {
	maps.DeleteFunc(r.failures, func(id ID, _ failure) bool { return l.find(id) == nil })
	if len(senders) == 0 {
		return Message{}, "", false
	}
	waiting := map[string]Message{} // the previous one, by reason
	for _, m := range l.Messages {
		if !m.Pending.Has(c) {
			continue
		}
		f := r.failures[m.ID()]
		isDue := !now.Before(f.next)
		if previous, waits := waiting[m.Reason]; waits {
			isDue = c == Mail && len(previous.Mailed) > 0 && r.failures[previous.ID()].serial > f.serial
		}
		if isDue {
			return m, senders[f.count%len(senders)], true
		}
		waiting[m.Reason] = m
	}
	return Message{}, "", false
}

// Failed postpones the next attempt for a message.
func (r *Retries) Failed(id ID, now time.Time) {
	if r.failures == nil {
		r.failures = map[ID]failure{}
	}
	count := r.failures[id].count
	r.serial++
	r.failures[id] = failure{count: count + 1, next: now.Add(backoff.Delay(firstRetry, maxRetry, count)), serial: r.serial}
}

// HurryPartial makes the messages due that only some recipients have. Call it when a message is
// added, which must not overtake them.
func (r *Retries) HurryPartial(l *Ledger) {
	for id, f := range r.failures {
		if m := l.find(id); m != nil && len(m.Mailed) > 0 {
			r.failures[id] = failure{count: f.count}
		}
	}
}

// Hurry makes all messages due, as after a change of the configuration.
func (r *Retries) Hurry() { clear(r.failures) }
