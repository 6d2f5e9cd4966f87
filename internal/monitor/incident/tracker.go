package incident

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Tracker follows the alarms from one poll to the next. Its state is local to the reporter, and a
// successor starts with the zero value.
type Tracker struct {
	tracks     map[Key]*track
	isWatching bool
	waiting    []Message // undelivered after the last step; a merge may have dropped some since
}

// track is the recent history of one key.
type track struct {
	recurrence // of its alarms
	// critical and outage follow the alarms of at least that rank, which may come and go while others stay.
	critical, outage recurrence
	// spread follows the alarms of a critical condition beyond minCount, such as a further check on the holder.
	spread   recurrence
	minCount int // the fewest texts since the condition became critical; 0 while it is not

	isExcused bool // at the last poll
	isNote    bool // it is not worth extra polls, which on a busy cluster would cause more notes
	// differsSince is since when the condition has differed from its entry; zero if it does not.
	differsSince time.Time
	cause        status.Cause // of the last poll that has seen it
	isRechecked  bool         // a new cause has postponed its announcement, which happens only once
}

// reaching returns the recurrence of criticalRank or outageRank.
func (x *track) reaching(rank int) *recurrence {
	if rank == outageRank {
		return &x.outage
	}
	return &x.critical
}

// recordSpread records how many texts the condition has, or 0 if it is not critical.
func (x *track) recordSpread(count int, now time.Time) {
	x.minCount = min(cmp.Or(x.minCount, count), count)
	x.spread.record(count > x.minCount, now)
}

// Input is what one step works with.
type Input struct {
	Observation
	Now      time.Time
	Reporter string   // the name of this node
	Channels Channels // those that any reachable node has
}

// Step updates the ledger. It returns the new messages, and the undelivered ones that no longer fit.
func (t *Tracker) Step(l *Ledger, in *Input) (added, lost []Message) {
	lost = slices.DeleteFunc(t.waiting, func(m Message) bool { return l.find(m.ID()) != nil })
	continued := *in
	continued.Conditions = withContinuations(in.Conditions, l)
	in = &continued
	t.record(l, in)
	t.isWatching = false
	var changes []change
	for _, key := range slices.Sorted(maps.Keys(t.tracks)) {
		x := t.tracks[key]
		entry, c := l.Entries[key], in.Conditions[key]
		var next change
		switch {
		case c != nil && !c.IsExcused:
			next = x.present(&entry, c, in)
			x.cause = c.Cause
		case c == nil && entry.IsOpen:
			next = x.absent(&entry, in)
		}
		// An alarm that has just gone unannounced may be flapping, which only frequent polls can see.
		missedAlarm := !x.isNote && !entry.IsOpen && x.hasJustGone(in.Now)
		missedOutage := entry.rank() != outageRank && x.outage.hasJustGone(in.Now)
		t.isWatching = t.isWatching || missedAlarm || missedOutage
		if next.isNeeded {
			next.key = key
			changes = append(changes, next)
			t.isWatching = t.isWatching || !x.isNote && next.wait > 0 && next.wait <= minFlapQuiet
		}
	}
	for _, batch := range dueBatches(changes) {
		version := l.nextVersion(in.Now)
		for i := range batch {
			t.apply(l, &batch[i], version, in.Now)
		}
		if batch[0].state != "" {
			m := summarise(batch)
			m.Version, m.Reporter = version, in.Reporter
			m.At = in.Now.Round(0).UTC()
			l.Messages = append(l.Messages, m)
			added = append(added, m)
		}
	}
	lost = append(lost, l.trim()...)
	for i := range lost {
		l.markUnannounced(&lost[i], in.Now)
	}
	t.waiting = nil
	for _, m := range l.Messages {
		if m.Pending != 0 {
			t.waiting = append(t.waiting, m)
		}
	}
	return added, lost
}

// IsWatching reports whether the last step saw a change that will be announced soon if it lasts or repeats.
func (t *Tracker) IsWatching() bool { return t.isWatching }

// record adds an observation to the tracks, and forgets those that have nothing left to tell.
func (t *Tracker) record(l *Ledger, in *Input) {
	if t.tracks == nil {
		t.tracks = map[Key]*track{}
	}
	follow := func(key Key) {
		if t.tracks[key] == nil {
			absent := recurrence{since: in.Now}
			t.tracks[key] = &track{recurrence: absent, critical: absent, outage: absent, spread: absent}
		}
	}
	for key := range in.Conditions {
		follow(key)
	}
	for key, e := range l.Entries {
		if e.IsOpen {
			follow(key)
		}
	}
	for key, x := range t.tracks {
		c := in.Conditions[key]
		isPresent := c != nil && !c.IsExcused
		if isPresent != x.isPresent {
			x.differsSince, x.isRechecked = time.Time{}, false
		}
		x.record(isPresent, in.Now)
		x.critical.record(isPresent && c.rank() >= criticalRank, in.Now)
		x.outage.record(isPresent && c.rank() == outageRank, in.Now)
		if x.critical.isPresent {
			x.recordSpread(len(c.Texts), in.Now)
		} else {
			x.recordSpread(0, in.Now)
		}
		wasExcused := x.isExcused
		x.isExcused = c != nil && c.IsExcused
		if x.isExcused || (c == nil && wasExcused) { // the cause may have lasted until just before this poll
			x.since = in.Now
		} else if c != nil {
			x.isNote = c.Severity == status.Advice && l.Entries[key].Severity.Code() == 0
		}
		if !x.isPresent && !l.Entries[key].IsOpen && len(x.starts)+len(x.opened) == 0 {
			delete(t.tracks, key)
		}
	}
}

// present compares a current condition with what was announced about it.
func (x *track) present(old *Entry, c *Condition, in *Input) change {
	channels := in.Channels &^ c.Muted
	if c.Severity == status.Advice {
		channels = 0
	}
	entry := Entry{
		IsOpen: true, Severity: c.Severity, Reason: c.Reason, Node: c.Node, Instance: c.Instance,
		Text: abridge(c.Texts), Count: len(c.Texts), Notified: old.Notified | channels, Flaps: old.Flaps,
	}
	next := change{isNeeded: true, state: Firing, entry: entry, announced: entry, channels: channels}
	worsening := c.rank() - old.rank()
	next.escalates = worsening > 0 && c.rank() >= criticalRank
	staysCritical := worsening == 0 && c.rank() >= criticalRank
	var minWait time.Duration
	switch {
	case !old.IsOpen:
		next.entry.Flaps = x.flaps()
		next.opens, next.repeats = true, next.entry.Flaps
		next.mayBeOwnFault = in.seemsCutOff() && c.Reason == string(reasoncode.NodeDown)
		if x.isRestless() && c.Settle != status.KindOf(status.OfEdit).Delay {
			return next
		}
	case next.escalates:
		next.entry.Flaps = old.Flaps || x.reaching(c.rank()).flaps()
		next.repeats = next.entry.Flaps
		// Other alarms are briefly critical in any failover, such as a weighted check on the holder.
		if c.rank() == outageRank && x.outage.isRestless() {
			return next
		}
	case staysCritical && entry.Count > old.Count: // while it flaps, old.Count is the highest that was announced
		next.repeats = len(x.spread.starts) >= flapIncidents
		next.entry.Flaps = old.Flaps || next.repeats
	case worsening > 0, worsening == 0 && entry.Count > old.Count && !old.Flaps:
	case worsening < 0 && c.Severity == status.Advice:
		next.state, next.channels = Resolved, old.Notified
		next.announced = *old
		next.entry.Notified = 0
	case entry.Notified != old.Notified: // a channel was added while the incident was open
		next.channels &^= old.Notified
	case worsening < 0 && (!old.Flaps || old.rank() >= criticalRank):
		if old.Flaps { // the incident may stay open for good, and must not hide later outages
			ended := x.reaching(old.rank())
			minWait = ended.flapQuiet() - in.Now.Sub(ended.since)
			next.entry.Flaps = false
		}
		next.announced.Text = "No longer critical. " + entry.Text
		if c.Severity == status.Critical {
			next.state = "" // recorded, so that the next outage is announced
		}
	case entry.Count < old.Count && (!old.Flaps || staysCritical):
		if old.Flaps {
			minWait = x.spread.flapQuiet() - in.Now.Sub(cmp.Or(x.differsSince, in.Now))
		}
		next.state = "" // recorded, so that a relapse is announced
	default:
		x.differsSince = time.Time{}
		return change{}
	}
	return x.delayed(next, c, minWait, in.Now)
}

// delayed adds to a change how long it has lasted, and how much longer it must.
func (x *track) delayed(next change, c *Condition, minWait time.Duration, now time.Time) change {
	if x.differsSince.IsZero() {
		x.differsSince = now
	}
	next.lasted = now.Sub(x.differsSince)
	next.wait = max(c.Settle-next.lasted, minWait)
	// A node that returns can look stalled for one poll.
	if next.opens && next.wait <= 0 && c.Cause != x.cause && !x.isRechecked {
		x.isRechecked = true
		next.wait = FastPoll
	}
	return next
}

// absent decides about an open incident whose alarm is gone.
func (x *track) absent(old *Entry, in *Input) change {
	if in.hides(old) {
		x.since = in.Now
		return change{}
	}
	quiet := Settle
	if old.Flaps {
		quiet = x.flapQuiet()
	}
	lasted := in.Now.Sub(x.since)
	return change{isNeeded: true, state: Resolved, announced: *old, channels: old.Notified, lasted: lasted, wait: quiet - lasted}
}

func (t *Tracker) apply(l *Ledger, c *change, version uint64, now time.Time) {
	c.entry.Version = version
	l.put(c.key, c.entry)
	x := t.tracks[c.key]
	x.differsSince, x.sightings = time.Time{}, 0
	if c.opens && !c.mayBeOwnFault {
		x.opened = append(x.opened, now)
	}
	if c.escalates {
		reached := x.reaching(c.entry.rank())
		reached.opened, reached.sightings = append(reached.opened, now), 0
	}
}

// markUnannounced records that some channels have missed the open incidents of a dropped message. Those
// are then announced again, as to a new channel.
func (l *Ledger) markUnannounced(dropped *Message, now time.Time) {
	if dropped.State != Firing {
		return
	}
	version := l.nextVersion(now)
	for key, e := range l.Entries {
		if !dropped.mayAnnounce(key, &e) {
			continue
		}
		missed := dropped.Pending
		if at := slices.IndexFunc(l.Messages, func(m Message) bool { return m.Version == e.Version }); at >= 0 {
			missed &^= l.Messages[at].Pending // a later message announces it
		}
		if e.Notified.Has(missed) {
			e.Notified &^= missed
			e.Version = version
			l.Entries[key] = e
		}
	}
}

// mayAnnounce reports whether an incident is open, and may be among those of a message.
func (m *Message) mayAnnounce(key Key, e *Entry) bool {
	mayBeInBatch := m.Key == "" && e.Reason == m.Reason && e.Version >= m.Version
	return e.IsOpen && (key == m.Key || mayBeInBatch)
}
