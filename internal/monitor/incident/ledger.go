package incident

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// Channels is a set of delivery methods. The journal is not among them, since each node writes its own.
type Channels uint8

// The channels.
const (
	Program Channels = 1 << iota // notify_alarm
	Mail                         // smtp_alert
)

// Has reports whether c includes any of the other channels.
func (c Channels) Has(other Channels) bool { return c&other != 0 }

// State says whether a message opens or closes an incident.
type State string

// The states.
const (
	Firing   State = "firing"
	Resolved State = "resolved"
)

// Key identifies an incident. It does not depend on the wording of the alarm, nor on the node that
// observes it.
type Key string

// Entry is what was last announced about an incident. A closed one has only a Version, which keeps
// an outdated ledger from reopening it.
type Entry struct {
	Version  uint64          `json:"version"` // the higher one wins a merge
	IsOpen   bool            `json:"open,omitempty"`
	Severity status.Severity `json:"severity,omitempty"`
	Reason   string          `json:"reason,omitempty"`
	Node     string          `json:"node,omitempty"`
	Instance string          `json:"instance,omitempty"`
	Text     string          `json:"text,omitempty"`
	Count    int             `json:"count,omitempty"`    // of the alarms with its key
	Notified Channels        `json:"notified,omitempty"` // the channels that get its messages
	Flaps    bool            `json:"flaps,omitempty"`    // it was announced as flapping
}

// Message announces the start or the end of incidents that have the same reason.
type Message struct {
	Version  uint64          `json:"version"`  // orders the messages
	Reporter string          `json:"reporter"` // the node that created it
	At       time.Time       `json:"at"`       // by the reporter's clock
	State    State           `json:"state"`
	Severity status.Severity `json:"severity"`
	Reason   string          `json:"reason"`
	Text     string          `json:"text"`
	// Key, Node and Instance are empty unless the whole message is about one.
	Key      Key      `json:"key,omitempty"`
	Node     string   `json:"node,omitempty"`
	Instance string   `json:"instance,omitempty"`
	Pending  Channels `json:"pending,omitempty"` // the channels that have not accepted it yet; it only shrinks
	// Mailed lists the recipients that have the mail while others still wait for it. It is sorted, and
	// empty unless Pending has Mail.
	Mailed []string `json:"mailed,omitempty"`
}

// record adds the progress of a delivery.
func (m *Message) record(delivered Channels, mailed []string) {
	m.Pending &^= delivered
	if m.Pending.Has(Mail) {
		m.Mailed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Mailed, mailed))))
	} else {
		m.Mailed = nil
	}
}

// ID identifies a message.
type ID struct {
	Version  uint64
	Reporter string
}

// ID returns the message's identity, which is the same on all nodes.
func (m *Message) ID() ID { return ID{m.Version, m.Reporter} }

// Limits of a Ledger.
const (
	maxMessages = 100
	maxClosed   = 2048
)

// Ledger has the cluster's incidents and its latest messages. The zero value is empty.
type Ledger struct {
	Entries  map[Key]Entry `json:"entries,omitempty"`
	Messages []Message     `json:"messages,omitempty"` // oldest first
}

// Merge adds the knowledge of another ledger, and returns the messages that were new.
func (l *Ledger) Merge(other *Ledger) (added []Message) {
	for key, theirs := range other.Entries {
		if ours, ok := l.Entries[key]; !ok || compareEntries(&theirs, &ours) > 0 {
			l.put(key, theirs)
		}
	}
	for _, theirs := range other.Messages {
		if ours := l.find(theirs.ID()); ours != nil {
			ours.record(^theirs.Pending, theirs.Mailed)
		} else {
			l.Messages = append(l.Messages, theirs)
			added = append(added, theirs)
		}
	}
	l.trim()
	return slices.DeleteFunc(added, func(m Message) bool { return l.find(m.ID()) == nil })
}

// compareEntries orders entries by version. The other fields only break a tie between two reporters.
func compareEntries(a, b *Entry) int {
	return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.Text, b.Text), cmp.Compare(a.Notified, b.Notified))
}

func (l *Ledger) put(key Key, e Entry) {
	if l.Entries == nil {
		l.Entries = map[Key]Entry{}
	}
	l.Entries[key] = e
}

func (l *Ledger) find(id ID) *Message {
	at := slices.IndexFunc(l.Messages, func(m Message) bool { return m.ID() == id })
	if at < 0 {
		return nil
	}
	return &l.Messages[at]
}

// trim sorts the messages, and drops the oldest messages and closed incidents beyond the limits. It
// returns the dropped messages that were not delivered.
func (l *Ledger) trim() (lost []Message) {
	slices.SortFunc(l.Messages, func(a, b Message) int {
		return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.Reporter, b.Reporter))
	})
	excess := max(len(l.Messages)-maxMessages, 0)
	lost = slices.DeleteFunc(slices.Clone(l.Messages[:excess]), func(m Message) bool { return m.Pending == 0 })
	l.Messages = slices.Delete(l.Messages, 0, excess)
	if len(l.Entries) <= maxClosed {
		return lost
	}
	closed := slices.DeleteFunc(slices.Sorted(maps.Keys(l.Entries)), func(k Key) bool { return l.Entries[k].IsOpen })
	slices.SortStableFunc(closed, func(a, b Key) int { return cmp.Compare(l.Entries[a].Version, l.Entries[b].Version) })
	for _, key := range closed[:max(len(closed)-maxClosed, 0)] {
		delete(l.Entries, key)
	}
	return lost
}

// nextVersion returns a version above all known ones. It is at least the time in milliseconds, so
// that a node that has lost its ledger still outranks older entries.
func (l *Ledger) nextVersion(now time.Time) uint64 {
	next := uint64(max(now.UnixMilli(), 1))
	for _, e := range l.Entries {
		next = max(next, e.Version+1)
	}
	for i := range l.Messages {
		next = max(next, l.Messages[i].Version+1)
	}
	return next
}

// Delivered records that a channel has accepted a message.
func (l *Ledger) Delivered(id ID, c Channels) {
	if m := l.find(id); m != nil {
		m.record(c, nil)
	}
}

// Mailed records that the relay has accepted a message for some of its recipients.
func (l *Ledger) Mailed(id ID, recipients []string) {
	if m := l.find(id); m != nil {
		m.record(0, recipients)
	}
}

// WithProgress returns a message together with the progress of its delivery that the ledger knows.
func (l *Ledger) WithProgress(m *Message) Message {
	merged := *m
	if ours := l.find(m.ID()); ours != nil {
		merged.record(^ours.Pending, ours.Mailed)
	}
	return merged
}

// Waiting counts the messages that a channel has not accepted yet.
func (l *Ledger) Waiting(c Channels) (count int) {
	for i := range l.Messages {
		if l.Messages[i].Pending.Has(c) {
			count++
		}
	}
	return count
}

// HasOpen reports whether an incident that is worse than a note is open.
func (l *Ledger) HasOpen() bool {
	for _, e := range l.Entries {
		if e.IsOpen && e.Severity != status.Advice {
			return true
		}
	}
	return false
}
