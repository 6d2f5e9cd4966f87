package incident

import (
	"maps"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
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
	count    int
	next     time.Time
	serial   int // Retries.serial at the last attempt
	refusals int // how many of the attempts were refused for good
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
	f := r.failures[id]
	r.serial++
	r.failures[id] = failure{count: f.count + 1, next: now.Add(backoff.Delay(firstRetry, maxRetry, f.count)), serial: r.serial, refusals: f.refusals}
}

// SlowDown gives a message that has failed more than once the longest pause.
func (r *Retries) SlowDown(id ID, now time.Time) {
	if f := r.failures[id]; f.count > 1 {
		f.next = now.Add(maxRetry)
		r.failures[id] = f
	}
}

// Refused records that a failed attempt was refused for good. It reports whether the message is to be given
// up, because it has had as many refusals as there are senders. A relay may accept mail from only some.
func (r *Retries) Refused(id ID, senders int) (isFinal bool) {
	f, hasFailed := r.failures[id]
	if !hasFailed {
		return false
	}
	f.refusals++
	r.failures[id] = f
	return f.refusals >= senders
}

// HurryPartial makes the messages due that only some recipients have. Call it when a message is
// added, which must not overtake them.
func (r *Retries) HurryPartial(l *Ledger) {
	for id, f := range r.failures {
		if m := l.find(id); m != nil && len(m.Mailed) > 0 {
			r.failures[id] = failure{count: f.count, refusals: f.refusals}
		}
	}
}

// Hurry makes all messages due, as after a change of the configuration.
func (r *Retries) Hurry() { clear(r.failures) }
