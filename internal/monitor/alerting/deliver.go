package alerting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

const (
	// stopWait is how long a stop or a restart waits for a delivery in progress. One that is cut short
	// is repeated.
	stopWait = 2 * time.Second
	idlePoll = 20 * time.Millisecond
)

// Sender makes one attempt to deliver a message on a channel. It has its own timeouts, and also
// returns when ctx ends. mailed lists the recipients that have got a mail, also after an error.
type Sender func(ctx context.Context, n *Notice) (mailed []string, err error)

// Refusal is the error of a Sender whose message was rejected for good, so that repeating it from the same
// node is useless.
type Refusal struct{ Reason error }

// Error returns the text of the reason.
func (r Refusal) Error() string { return r.Reason.Error() }

func isRefusal(err error) bool { return errors.As(err, new(Refusal)) }

// channel is the state of one channel on this node.
type channel struct {
	keyword string // that configures it
	kind    string // of the alarm about its failure

	retries incident.Retries
	isBusy  bool     // a delivery is in progress
	err     error    // of the last attempt on this node
	logged  []string // the errors in the log since the last delivery; at most maxLoggedErrors
	refusal error    // for which this node has given up a message; nil after a delivery or a reload
}

func newChannels() map[incident.Channels]*channel {
	return map[incident.Channels]*channel{
		incident.Program: {keyword: "notify_alarm", kind: status.OfAlarmProgram},
		incident.Mail:    {keyword: "smtp_alert", kind: status.OfAlarmMail},
	}
}

// startDeliveries starts the next delivery of each idle channel, and reports whether messages wait.
// seen is the poll that has just ended, or nil.
func (s *Service) startDeliveries(seen *incident.Observation) (hasWaiting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isDeferred := s.ledger.MayBeFromPartition() && (seen == nil || s.partitions.AwaitsReunion(&s.ledger, seen, time.Now()))
	for id, c := range s.channels {
		senders := incident.Senders(s.members, id)
		hasWaiting = hasWaiting || len(senders) > 0 && s.ledger.Waiting(id) > 0
		if c.isBusy || isDeferred || s.isPaused || s.ctx.Err() != nil {
			continue
		}
		if m, sender, ok := c.retries.Next(&s.ledger, id, senders, time.Now()); ok {
			c.isBusy = true
			go s.deliver(id, &m, sender)
		}
	}
	return hasWaiting
}

// deliveryNeedsPoll reports whether a delivery is due that might succeed only because a partition has ended.
func (s *Service) deliveryNeedsPoll() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, c := range s.channels {
		if _, _, isDue := c.retries.Next(&s.ledger, id, incident.Senders(s.members, id), time.Now()); isDue && !c.isBusy {
			return s.ledger.MayBeFromPartition()
		}
	}
	return false
}

// deliver makes one attempt. A success is passed on at once, since this node may die next.
func (s *Service) deliver(id incident.Channels, m *incident.Message, sender string) {
	mailed, err := s.sendFrom(sender, id, m)
	if s.settle(id, m, err) {
		err = nil
	}
	if err == nil || len(mailed) > 0 {
		s.record(id, m, mailed, err)
		s.mu.Lock()
		members := s.members
		s.mu.Unlock()
		s.exchange(members)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.channels[id].isBusy = false
	s.wake.Ring()
}

// settle schedules the retry of a failed attempt. It reports whether the message needs none, because it
// was delivered or is given up.
func (s *Service) settle(id incident.Channels, m *incident.Message, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.channels[id]
	if err == nil {
		c.refusal = nil
		return true
	}
	c.retries.Failed(m.ID(), time.Now())
	if s.partitions.IsAlone() { // it is probably cut off, and an attempt that meets the repair cannot be withdrawn
		c.retries.SlowDown(m.ID(), time.Now())
	}
	if !isRefusal(err) || !c.retries.Refused(m.ID(), len(incident.Senders(s.members, id))) {
		return false
	}
	c.refusal = err
	return true
}

// sendFrom has a node make one attempt.
func (s *Service) sendFrom(node string, id incident.Channels, m *incident.Message) (mailed []string, err error) {
	if node == s.set.Node() {
		return s.send(context.Background(), id, m)
	}
	return s.sendRemotely(node, id, m)
}

// send delivers a message from this node.
func (s *Service) send(ctx context.Context, id incident.Channels, m *incident.Message) (mailed []string, err error) {
	sender := s.config().Senders[id]
	if sender == nil {
		return nil, fmt.Errorf("%s no longer has channel %d", s.set.Node(), id)
	}
	mailed, err = sender(ctx, s.noticeOf(m))
	s.noteResult(id, err)
	return mailed, err
}

// record adds the result of an attempt to the ledger.
func (s *Service) record(id incident.Channels, m *incident.Message, mailed []string, err error) {
	s.update(func(l *incident.Ledger) {
		if err == nil {
			l.Delivered(m.ID(), id)
		} else {
			l.Mailed(m.ID(), mailed)
		}
	})
}

const maxLoggedErrors = 10

// noteResult keeps the result of an attempt for status, and logs a new error.
func (s *Service) noteResult(id incident.Channels, err error) {
	s.mu.Lock()
	c := s.channels[id]
	if c.err == nil {
		c.logged = nil
	}
	isNew := err != nil && len(c.logged) < maxLoggedErrors && !slices.Contains(c.logged, err.Error())
	if isNew {
		c.logged = append(c.logged, err.Error())
	}
	c.err = err
	if err == nil {
		c.refusal = nil
	}
	s.mu.Unlock()
	if isNew {
		s.set.Log.Warn("cannot deliver an alarm message", "keyword", c.keyword, "err", err)
	}
}

// report adds an alarm for each channel that fails on this node, until any node has delivered the
// waiting messages. The alarm about a message that was given up stays until a later one is delivered.
func (s *Service) report(n *status.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.channels)) {
		c := s.channels[id]
		if s.ledger.Waiting(id) == 0 || s.cfg.Senders[id] == nil && len(incident.Senders(s.members, id)) == 0 {
			c.err = nil
		}
		err, outlook := c.err, "They are retried until delivery works"
		if err == nil || isRefusal(err) {
			err = cmp.Or(err, c.refusal)
			outlook = "Refused messages are dropped. Correct the recipients or the relay, and reload"
		}
		if err != nil {
			text := fmt.Sprintf("%s cannot deliver alarm messages (%s). %s", c.keyword, termtext.Line(err.Error()), outlook)
			n.Alarms = append(n.Alarms, status.NewAlarm(c.kind, text).WithTry(status.Try(status.AboutDelivery)))
		}
	}
	if s.cfg.ProgramSkipped != "" && s.cfg.Senders[incident.Mail] == nil {
		text := "this witness " + s.cfg.ProgramSkipped + ". It sends no mail either, so it cannot report the loss of all routers"
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfAlarmProgram, text).As(status.Advice))
	}
}

// serveTest serves `keepmesh preflight --notify`. It sends one message on each channel of this node.
func (s *Service) serveTest(w http.ResponseWriter, r *http.Request) {
	now, node := time.Now(), s.set.Node()
	m := incident.Message{
		Version: uint64(now.UnixMilli()), Reporter: node, At: now.UTC(), State: incident.Firing, Severity: status.Advice, Reason: testReason,
		Text: "This is a test message from keepmesh on " + node + ". No action is needed",
	}
	channels := slices.Sorted(maps.Keys(s.config().Senders))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // a slow relay outlasts the listener's timeout
	host.Reply(w, preflight.NotifyTest{Node: node, Deliveries: host.Parallel(channels, func(id incident.Channels) preflight.Delivery {
		d := preflight.Delivery{Keyword: s.channels[id].keyword}
		if _, err := s.send(r.Context(), id, &m); err != nil {
			d.Error = err.Error()
		}
		return d
	})})
}

func (s *Service) isDelivering() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(s.channels)), func(c *channel) bool { return c.isBusy })
}

// awaitIdle gives a delivery a moment to finish. A program that hangs must not block a restart.
func (s *Service) awaitIdle(ctx context.Context) (busy string) {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	for s.isDelivering() {
		if !clock.Wait(ctx, idlePoll) {
			break
		}
	}
	return ""
}

func (s *Service) awaitDeliveries() {
	s.awaitIdle(context.Background())
	s.store.flush()
}

// pause starts no further delivery until resume is called.
func (s *Service) pause() (resume func(), ok bool) {
	set := func(isPaused bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.isPaused = isPaused
	}
	set(true)
	return func() { set(false) }, true
}

// handOver leaves the ledger on disk for the successor.
func (s *Service) handOver(*host.Bequest) error {
	s.cancel()
	s.store.flush()
	return nil
}
