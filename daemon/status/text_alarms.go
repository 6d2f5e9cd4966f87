package status

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// People get the alarms merged and with the cause first. The page does the same in js/alarms.js.

// SubjectOf returns the value of Alarm.Subject for a topic, such as an instance, on a node. Either may
// be empty.
func SubjectOf(topic, node string) string {
	if topic == "" || node == "" {
		return topic + node
	}
	return topic + "@" + node
}

// topicAndNode is the inverse of SubjectOf.
func (a *Alarm) topicAndNode() (topic, node string) {
	if a.Subject == a.Node {
		return "", a.Node
	}
	at := strings.LastIndexByte(a.Subject, '@')
	if at < 0 {
		return a.Subject, ""
	}
	return a.Subject[:at], a.Subject[at+1:]
}

// mergeKey is equal for alarms that differ only in the node.
type mergeKey struct {
	cause    Cause
	severity Severity
	topic    string
	details  string
}

// mergeKey reports false for an alarm that concerns no single node. One about a node's absence has only
// ages and consequences as its details. Any other may quote an error, which merging must not hide.
func (a *Alarm) mergeKey() (key mergeKey, ok bool) {
	topic, node := a.topicAndNode()
	key = mergeKey{cause: a.Cause, severity: a.Severity, topic: topic}
	if topic != "" {
		key.details = strings.ReplaceAll(a.Text+"\n"+a.Try, node, "")
	}
	return key, node != "" && a.Cause != ""
}

// mergedAlarms returns one alarm for those that differ only in the node.
func mergedAlarms(all []Alarm) (out []Alarm) {
	var groups [][]Alarm
	groupOf := map[mergeKey]int{}
	for _, a := range all {
		key, canMerge := a.mergeKey()
		if at, exists := groupOf[key]; canMerge && exists {
			groups[at] = append(groups[at], a)
			continue
		}
		if canMerge {
			groupOf[key] = len(groups)
		}
		groups = append(groups, []Alarm{a})
	}
	for _, group := range groups {
		out = append(out, merge(group))
	}
	return out
}

// merge keeps the longest text of a group, which has the consequences, and names the other nodes.
func merge(group []Alarm) Alarm {
	slices.SortStableFunc(group, func(a, b Alarm) int { return strings.Compare(a.Subject, b.Subject) })
	lead := slices.MaxFunc(group, func(a, b Alarm) int { return len(a.Text) - len(b.Text) })
	var others, tryOn []string
	for _, a := range group {
		if _, node := a.topicAndNode(); a.Subject != lead.Subject {
			others = append(others, node)
		}
		if a.TryOn != "" && !slices.Contains(tryOn, a.TryOn) {
			tryOn = append(tryOn, a.TryOn)
		}
	}
	if len(others) > 0 {
		lead.Text = strings.TrimSuffix(lead.Text, ".") + ". " + phrase.Listed(others) + phrase.Either(len(others) == 1, " has", " have") + " the same problem"
		lead.TryOn = phrase.Listed(tryOn)
	}
	return lead
}

// opensIncident reports whether an alarm is the fault of a node that other alarms follow from.
func (a *Alarm) opensIncident() bool {
	return a.Node != "" && a.Incident == string(a.Reason)+"/"+a.Node
}

// causesFirst moves the alarm that has opened an incident before its consequences.
func causesFirst(all []Alarm) (out []Alarm) {
	causeOf := map[string]int{}
	for n := len(all) - 1; n >= 0; n-- {
		if all[n].opensIncident() {
			causeOf[all[n].Incident] = n
		}
	}
	isPlaced := make([]bool, len(all))
	place := func(n int) {
		if !isPlaced[n] {
			isPlaced[n] = true
			out = append(out, all[n])
		}
	}
	for n := range all {
		if cause, exists := causeOf[all[n].Incident]; exists {
			place(cause)
		}
		place(n)
	}
	return out
}

// shownAlarms returns the alarms as people get them.
func (s *Status) shownAlarms() []Alarm { return mergedAlarms(causesFirst(s.Alarms)) }
