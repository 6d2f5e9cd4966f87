package mail

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// Config says where mails go. Without a Server or recipients, none are sent.
type Config struct {
	Server  string        // host:port
	Timeout time.Duration // for connecting and for each step, except the reply to the text
	Helo    string        // empty: the host's full name
	From    string        // may have a display name; one that ends with @ gets the host's full name
	To      []string      // may have display names
}

func (c *Config) usable() bool { return c.Server != "" && len(c.To) > 0 }

// Options are the limits of a Queue; zero values take the defaults.
type Options struct {
	Log    *slog.Logger
	Limit  int           // maximum number of queued mails (default 1000)
	MaxAge time.Duration // how long a mail is tried (default one hour)
	// Retry is the pause after the first failure. It doubles up to 32 times that (default 5 s, so
	// at most 160 s).
	Retry time.Duration
}

// Stats counts mails since New. A mail that is dropped during its delivery is counted when the
// relay replies.
type Stats struct {
	Sent    uint64
	Dropped uint64 // because of Limit, MaxAge, a rejection or the shutdown
	Waiting int
}

// Queue sends mails in the background. See the package comment.
type Queue struct {
	opt  Options
	wake wakeup.Bell
	end  context.CancelFunc
	done chan struct{}

	mu      sync.Mutex
	cfg     Config
	waiting []*item
	resume  time.Time     // no attempt until then, because the relay was unreachable
	pause   time.Duration // the current backoff
	stats   Stats
	closing bool

	// Only the goroutine uses the remaining fields.
	host       string    // the full name, or the short one until nextLookup
	nextLookup time.Time // zero once the full name is known
	fullName   func(context.Context) (string, error)
}

// item is a queued mail.
type item struct {
	Message
	queued time.Time
	due    time.Time // no attempt until then, because the relay deferred it
	pause  time.Duration
	last   bool // Close has made its final attempt
	trying bool // it is being delivered

	isAccepted bool // the relay has taken it for at least one recipient
}

// New returns a Queue that sends nothing until Apply, and starts its goroutine.
func New(opt Options) *Queue {
	opt.Log = cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	opt.Limit, opt.MaxAge, opt.Retry = cmp.Or(opt.Limit, 1000), cmp.Or(opt.MaxAge, time.Hour), cmp.Or(opt.Retry, 5*time.Second)
	ctx, cancel := context.WithCancel(context.Background())
	q := &Queue{opt: opt, wake: wakeup.New(), end: cancel, done: make(chan struct{}), fullName: fullName}
	go q.run(ctx)
	return q
}

// Apply replaces the configuration. After a change, queued mails are retried at once, since it may
// have corrected the relay.
func (q *Queue) Apply(c Config) {
	q.mu.Lock()
	changed := !reflect.DeepEqual(q.cfg, c)
	q.cfg = c
	if changed {
		q.resume, q.pause = time.Time{}, 0
	}
	if !c.usable() {
		for _, it := range q.waiting {
			q.lost(it)
		}
		q.waiting = nil
	}
	q.mu.Unlock()
	if changed {
		q.poke()
	}
}

// Send queues a mail; without a relay or recipients it does nothing.
func (q *Queue) Send(m Message) {
	if m.At.IsZero() {
		m.At = time.Now()
	}
	m.Key = rand.Text()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing || !q.cfg.usable() {
		return
	}
	q.waiting = append(q.waiting, &item{Message: m, queued: time.Now()})
	if len(q.waiting) > q.opt.Limit {
		q.opt.Log.Warn("alert mail queue full, dropping the oldest", "subject", q.waiting[0].Subject, "limit", q.opt.Limit)
		q.lost(q.waiting[0])
		q.waiting = slices.Delete(q.waiting, 0, 1)
	}
	q.poke()
}

// lost counts a mail that leaves the queue unsent; the mutex is held.
func (q *Queue) lost(it *item) {
	if !it.trying {
		q.stats.Dropped++
	}
}

// Stats returns the queue's counters and its current length.
func (q *Queue) Stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.stats
	s.Waiting = len(q.waiting)
	return s
}

// Close rejects further mails, retries the queued ones once until ctx ends, and drops the rest.
func (q *Queue) Close(ctx context.Context) {
	q.mu.Lock()
	q.closing = true
	q.mu.Unlock()
	q.poke()
	select {
	case <-q.done:
	case <-ctx.Done():
	}
	q.end()
	<-q.done
}

func (q *Queue) poke() { q.wake.Ring() }

// run is the goroutine: it sends what is due, and ends when the queue is
// closing and each mail has been tried once more.
func (q *Queue) run(ctx context.Context) {
	defer close(q.done)
	for {
		it, c, wait := q.next()
		switch {
		case it != nil:
			q.try(ctx, it, &c)
		case q.over(ctx):
			return
		default:
			q.rest(wait)
		}
	}
}

// next returns the oldest mail that is due, or else the time until one is, which is negative if the
// queue is empty.
func (q *Queue) next() (*item, Config, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.expire(now)
	if q.closing {
		for _, it := range q.waiting {
			if !it.last {
				it.last, it.trying = true, true
				return it, q.cfg, 0
			}
		}
		return nil, q.cfg, -1
	}
	wait := time.Duration(-1)
	for _, it := range q.waiting {
		d := max(it.due.Sub(now), q.resume.Sub(now))
		if d <= 0 {
			it.trying = true
			return it, q.cfg, 0
		}
		if wait < 0 || d < wait {
			wait = d
		}
	}
	return nil, q.cfg, wait
}

// expire drops what is too old; the mutex is held.
func (q *Queue) expire(now time.Time) {
	q.waiting = slices.DeleteFunc(q.waiting, func(it *item) bool {
		old := now.Sub(it.queued) > q.opt.MaxAge
		if old {
			q.opt.Log.Error("alert mail dropped because it could not be sent in time", mailAlarm, "subject", it.Subject, "limit", q.opt.MaxAge)
			q.stats.Dropped++
		}
		return old
	})
}

// try makes one delivery attempt, and updates the queue.
func (q *Queue) try(ctx context.Context, it *item, c *Config) {
	named, message := c.named(&it.Message, q.hostName(ctx))
	f := q.noteRecipients(it, c, deliver(ctx, &named, &message))
	q.mu.Lock()
	defer q.mu.Unlock()
	it.trying = false
	if f == nil {
		q.pause = 0
		q.stats.Sent++
		q.take(it)
		q.opt.Log.Debug("alert mail sent", "subject", it.Subject)
		return
	}
	if f.verdict != refused && !slices.Contains(q.waiting, it) {
		q.lost(it) // dropped meanwhile, by the limit or a configuration without a relay
	}
	switch f.verdict {
	case refused:
		q.opt.Log.Error("the relay refuses an alert mail; correct smtp_server, notification_email or notification_email_from",
			mailAlarm, "server", c.Server, "subject", it.Subject, "err", f)
		q.take(it)
		q.lost(it)
	case deferred:
		it.pause = q.longer(it.pause)
		it.due = time.Now().Add(it.pause)
		q.opt.Log.Warn("the relay deferred an alert mail", "server", c.Server, "subject", it.Subject, "pause", it.pause, "err", f)
	case unreachable:
		first := q.pause == 0
		q.pause = q.longer(q.pause)
		q.resume = time.Now().Add(q.pause)
		if first {
			q.opt.Log.Warn("cannot reach the mail relay, alert mails are queued", "server", c.Server, "err", f)
		}
		if q.closing { // the others would fail too
			for _, x := range q.waiting {
				x.last = true
			}
		}
	}
}

// noteRecipients records the recipients that need no further attempt. It returns the failure that
// decides about the whole mail, or nil if the mail is sent.
func (q *Queue) noteRecipients(it *item, c *Config, o outcome) *failure {
	it.Skip = append(it.Skip, o.accepted...)
	it.isAccepted = it.isAccepted || len(o.accepted) > 0
	var deferral, refusal *failure
	for _, f := range o.rejected {
		if f.verdict == deferred {
			deferral = f
			continue
		}
		refusal = f
		it.Skip = append(it.Skip, f.recipient)
		q.opt.Log.Warn("the relay refuses a recipient of an alert mail", mailAlarm, "server", c.Server, "err", f)
	}
	if it.isAccepted {
		refusal = nil
	}
	return cmp.Or(o.failure, deferral, refusal)
}

// mailAlarm marks the log records about lost mails, which say nothing about the node's health.
var mailAlarm = logalarm.RaiseAs(status.OfAlarmMail)

// lookupRetry is the pause after a failed lookup of the host's name. Without DNS each lookup is
// slow, and would delay the mails of an incident.
const lookupRetry = time.Minute

// hostName returns the host's name. It looks it up on demand, until that succeeds.
func (q *Queue) hostName(ctx context.Context) string {
	if q.host != "" && (q.nextLookup.IsZero() || time.Now().Before(q.nextLookup)) {
		return q.host
	}
	name, err := q.fullName(ctx)
	q.host, q.nextLookup = name, time.Time{}
	if err != nil {
		q.nextLookup = time.Now().Add(lookupRetry)
		q.opt.Log.Warn("this host's fully qualified name is unknown, and relays may reject the short one; add it to "+
			"/etc/hosts, or set smtp_helo_name, router_id and notification_email_from", "name", name, "err", err)
	}
	return name
}

func (q *Queue) longer(pause time.Duration) time.Duration {
	return backoff.Next(pause, q.opt.Retry, 32*q.opt.Retry)
}

// take removes a mail if it is still queued. The mutex is held.
func (q *Queue) take(it *item) {
	if n := slices.Index(q.waiting, it); n >= 0 {
		q.waiting = slices.Delete(q.waiting, n, n+1)
	}
}

// over reports whether the queue has finished closing, and then drops the remaining mails.
func (q *Queue) over(ctx context.Context) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closing && ctx.Err() == nil {
		return false
	}
	if n := len(q.waiting); n > 0 {
		q.opt.Log.Warn("unsent alert mails dropped at shutdown", "count", n)
		q.stats.Dropped += uint64(n)
		q.waiting = nil
	}
	return true
}

// rest waits for a change, for at most limit unless that is negative.
func (q *Queue) rest(limit time.Duration) {
	var timeout <-chan time.Time
	if limit >= 0 {
		timeout = time.After(limit)
	}
	select {
	case <-q.wake:
	case <-timeout:
	}
}
