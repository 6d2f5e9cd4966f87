package incident

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// change is a difference between an entry of the ledger and the current alarms.
type change struct {
	isNeeded  bool
	key       Key
	entry     Entry // the new one
	opens     bool  // it starts an incident
	state     State // empty if no message is sent
	announced Entry // the subject of the message
	channels  Channels
	lasted    time.Duration
	wait      time.Duration // how much longer it must last; due unless positive
	// mayBeOwnFault means that it calls a node down while the reporter seems cut off. It does not count as flapping.
	mayBeOwnFault bool
	// escalates means that the incident rises to criticalRank or outageRank.
	escalates bool
	// repeats means that its message stands for the repetitions of a flapping alarm.
	repeats bool
}

// dueBatches groups the changes that share a message, such as the faults of a thousand instances
// with one check. A change that is due takes along similar ones that are nearly due. New incidents
// come first, so that a problem that replaces another never looks like an all-clear.
func dueBatches(changes []change) (due [][]change) {
	type likeness struct {
		state    State
		severity status.Severity
		reason   string
		channels Channels
		flaps    bool
	}
	batches := map[likeness][]change{}
	var order []likeness
	for _, c := range changes {
		like := likeness{c.state, c.announced.Severity, c.announced.Reason, c.channels, c.entry.Flaps}
		if c.wait <= 0 && !slices.Contains(order, like) {
			order = append(order, like)
		}
		if c.wait <= 0 || c.lasted > 0 && c.wait < Settle {
			batches[like] = append(batches[like], c)
		}
	}
	slices.SortStableFunc(order, func(a, b likeness) int {
		return cmp.Or(cmp.Compare(a.state, b.state), b.severity.Code()-a.severity.Code())
	})
	for _, like := range order {
		due = append(due, batches[like])
	}
	return due
}

// summarise returns the message for a batch.
func summarise(batch []change) Message {
	first := &batch[0]
	m := Message{
		State: first.state, Severity: first.announced.Severity, Reason: first.announced.Reason,
		Key: first.key, Node: first.announced.Node, Instance: first.announced.Instance, Pending: first.channels,
	}
	var texts []string
	count := 0
	for i := range batch {
		e := &batch[i].announced
		count += e.Count
		texts = append(texts, e.Text)
		if batch[i].key != m.Key {
			m.Key = ""
		}
		if e.Node != m.Node {
			m.Node = ""
		}
		if e.Instance != m.Instance || e.Count > 1 {
			m.Instance = ""
		}
	}
	m.Text = abridge(texts)
	if count > maxTexts && first.announced.Instance != "" { // the subject of a mail has only the start
		m.Text = fmt.Sprintf("%d alarms: %s", count, m.Text)
	}
	if first.repeats {
		m.Text = "Flapping, so repeats are not reported until it is stable. " + m.Text
	}
	return m
}

// Limits of the text of a message.
const (
	maxTexts      = 3
	maxTextLength = 1500 // bytes
)

// abridge joins the first texts, and counts the others.
func abridge(texts []string) string {
	text := strings.Join(texts[:min(len(texts), maxTexts)], " | ")
	if len(text) > maxTextLength {
		text = strings.ToValidUTF8(text[:maxTextLength], "") + "..."
	}
	if more := len(texts) - maxTexts; more > 0 {
		text += fmt.Sprintf(" | and %d more", more)
	}
	return text
}
