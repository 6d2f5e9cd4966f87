package vrrpd

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// backlog is the work of a takeover that nobody waits for: repeated announcements, log lines, and
// messages to the control process. When many instances take over, the addresses of the next ones
// come first.
type backlog struct {
	repeats  []vrrp.Announce
	messages []*ipc.Message
	lines    bool // log lines are buffered too
	// snapshotSeq is the number of the last request for a snapshot; 0: it has been answered. With
	// many instances the next request may arrive first, and one snapshot answers both.
	snapshotSeq uint64
	by          vrrp.Instant // when some of it is done even if the loop is busy; 0: it is empty
	dropped     int          // messages that the full socket has refused since the last one that it took
}

const (
	backlogIdle  = time.Millisecond      // the idle time that one batch needs at most
	backlogDelay = 20 * time.Millisecond // how long the backlog waits for idle time
	backlogBatch = 16                    // instances or messages handled between two readings of the clock
)

// catchUp works off the backlog, as far as the next deadline leaves time. hasNext says whether
// there is one.
func (p *process) catchUp(next vrrp.Instant, hasNext bool) {
	l := &p.backlog
	if !l.pending() {
		return
	}
	began := speaker.Now()
	for l.pending() {
		if len(l.messages) == 0 {
			p.answerSnapshotRequest()
		}
		now := speaker.Now()
		if l.by == 0 {
			l.by = now.Add(backlogDelay)
		}
		late := l.by <= now
		if hasNext && next.Sub(now) < backlogIdle && !late {
			return
		}
		p.repeatSome()
		p.sendSome()
		p.logBuffer.write(backlogBatch)
		l.lines = p.logBuffer.setBuffering(false)
		if late && hasNext && speaker.Now().Sub(began) >= backlogIdle {
			l.by = now.Add(backlogDelay)
			return
		}
	}
	l.by = 0
}

func (l *backlog) pending() bool {
	return len(l.repeats)+len(l.messages) > 0 || l.snapshotSeq != 0 || l.lines
}

func (p *process) answerSnapshotRequest() {
	if seq := p.backlog.snapshotSeq; seq != 0 {
		p.backlog.snapshotSeq = 0
		p.snapshot(seq)
	}
}

// repeatSome repeats the announcements of a few instances, if they are still master.
func (p *process) repeatSome() {
	l := &p.backlog
	some := l.repeats[:min(backlogBatch, len(l.repeats))]
	p.announceInRounds(some)
	l.repeats = l.repeats[len(some):]
	if len(l.repeats) == 0 {
		l.repeats = nil
	}
}

// sendSome sends the oldest messages. It never blocks: a control process that does not read misses
// them, and catches up with the next Snapshot.
func (p *process) sendSome() {
	l := &p.backlog
	some := l.messages[:min(backlogBatch, len(l.messages))]
	for _, m := range some {
		p.transmit(m, nil)
	}
	clear(some)
	l.messages = l.messages[len(some):]
	if len(l.messages) == 0 {
		l.messages = nil
	}
}

// transmit sends a message to the control process. It logs the start and the end of each series of
// dropped messages.
func (p *process) transmit(m *ipc.Message, file *os.File) {
	l := &p.backlog
	switch err := p.events.Send(m, file); {
	case errors.Is(err, ipc.ErrFull):
		if l.dropped == 0 {
			p.log.Warn("dropping messages because the control process does not read them")
		}
		l.dropped++
	case err != nil:
		p.log.Error("cannot send to the control process", "err", err)
	case l.dropped > 0:
		p.log.Info("the control process reads its messages again", "dropped", l.dropped)
		l.dropped = 0
	}
}

// forget drops the queued repeats of released instances.
func (l *backlog) forget(ids []vrrp.InstanceID) {
	if len(l.repeats) > 0 {
		l.repeats = slices.DeleteFunc(l.repeats, func(a vrrp.Announce) bool { return slices.Contains(ids, a.Instance) })
	}
}

// pendingUpdate defers an expensive update until the loop is idle. A takeover of many instances
// would otherwise repeat it for each.
type pendingUpdate struct {
	stale bool         // an update is needed
	dueAt vrrp.Instant // when it is made at the latest; 0: not scheduled yet
}

const (
	updateIdle  = 2 * time.Millisecond  // the idle time that an update needs
	updateDelay = 20 * time.Millisecond // how long an update waits for idle time
)

// due reports whether an update is needed, and either the next deadline leaves time for it or it
// has waited long enough.
func (c *pendingUpdate) due(next vrrp.Instant, hasNext bool) bool {
	if !c.stale {
		return false
	}
	now := speaker.Now()
	if c.dueAt == 0 {
		c.dueAt = now.Add(updateDelay)
	}
	return !hasNext || next.Sub(now) >= updateIdle || c.dueAt <= now
}
