package incident

import (
	"maps"
	"slices"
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
}

type failure struct {
	count int
	next  time.Time
}

// Next returns the oldest message that is due on a channel, and the node that should deliver it.
// Attempts take turns among the senders, since only some may reach the relay or the webhook. A failing
// message holds up only later ones with its reason.
func (r *Retries) Next(l *Ledger, c Channels, senders []string, now time.Time) (m Message, sender string, ok bool) {
	maps.DeleteFunc(r.failures, func(id ID, _ failure) bool { return l.find(id) == nil })
	if len(senders) == 0 {
		return Message{}, "", false
	}
	var blocked []string
	for _, m := range l.Messages {
		if !m.Pending.Has(c) || slices.Contains(blocked, m.Reason) {
			continue
		}
		if f := r.failures[m.ID()]; !now.Before(f.next) {
			return m, senders[f.count%len(senders)], true
		}
		blocked = append(blocked, m.Reason)
	}
	return Message{}, "", false
}

// Failed postpones the next attempt for a message.
func (r *Retries) Failed(id ID, now time.Time) {
	if r.failures == nil {
		r.failures = map[ID]failure{}
	}
	count := r.failures[id].count
	r.failures[id] = failure{count: count + 1, next: now.Add(backoff.Delay(firstRetry, maxRetry, count))}
}

// Hurry makes all messages due, as after a change of the configuration.
func (r *Retries) Hurry() { clear(r.failures) }
