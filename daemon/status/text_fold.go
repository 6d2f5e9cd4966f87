package status

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// One cause may affect every instance or virtual server on every node. The text gives it once, and the
// JSON has all entries.

// maxSimilarAlarms limits the printed alarms of one kind.
const maxSimilarAlarms = 3

// maxFoldedNames limits the instances that the summary of the other alarms names.
const maxFoldedNames = 12

// foldKey is equal for similar alarms.
type foldKey struct {
	kind     string
	severity Severity
	pattern  string // of an alarm about the load balancer
}

// foldKey reports false for an alarm that is never folded. downSubjects has the DownSubject of each
// virtual server.
func (a *Alarm) foldKey(downSubjects map[string]bool) (key foldKey, ok bool) {
	key = foldKey{kind: a.Kind, severity: a.Severity}
	switch topic, _ := a.topicAndNode(); {
	case a.Instance != "":
	case a.Cause == CauseRealServerDown:
		key.pattern = string(a.Cause) + " " + a.RaisedBy // the servers that are down everywhere must not hide the others
	case downSubjects[topic]:
		key.pattern = string(CauseVirtualServerDead)
	case a.Kind == OfBalancer || a.Reason == reasoncode.BalancerTrouble:
		// These have many causes, which must not hide each other. Only addresses, ports and counts may differ.
		key.pattern = strings.Join(strings.FieldsFunc(a.Text, unicode.IsDigit), "")
	default:
		return key, false
	}
	return key, true
}

// fold is a set of similar alarms.
type fold struct {
	at        int      // the index of the first one beyond maxSimilarAlarms, among those that are printed
	count     int      // of all
	instances []string // of those beyond maxSimilarAlarms
}

func (f *fold) summary() Alarm {
	text := fmt.Sprintf("%d more alarms of this kind", f.count-maxSimilarAlarms)
	if len(f.instances) == 0 {
		return Alarm{Text: text + "; see `keepmesh lvs`"}
	}
	isListed := map[string]bool{}
	names := slices.DeleteFunc(f.instances, func(name string) bool {
		isRepeat := isListed[name]
		isListed[name] = true
		return isRepeat
	})
	return Alarm{Text: text + ", for " + phrase.FirstOf(names, maxFoldedNames)}
}

func (s *Status) downSubjects() map[string]bool {
	subjects := map[string]bool{}
	for n := range s.VirtualServers {
		subjects[DownSubject(s.VirtualServers[n].Name)] = true
	}
	return subjects
}

// foldedAlarms returns the alarms, with those beyond maxSimilarAlarms replaced by a summary.
func (s *Status) foldedAlarms() (out []Alarm) {
	downSubjects := s.downSubjects()
	folds := map[foldKey]*fold{}
	for _, a := range s.shownAlarms() {
		key, canFold := a.foldKey(downSubjects)
		if !canFold {
			out = append(out, a)
			continue
		}
		if folds[key] == nil {
			folds[key] = new(fold)
		}
		f := folds[key]
		f.count++
		if f.count <= maxSimilarAlarms+1 {
			f.at = len(out)
			out = append(out, a)
		}
		if f.count > maxSimilarAlarms && a.Instance != "" {
			f.instances = append(f.instances, a.Instance)
		}
	}
	for _, f := range folds {
		if f.count > maxSimilarAlarms+1 {
			out[f.at] = f.summary()
		}
	}
	return out
}

// reasonFilter keeps the table of instances from repeating why a node is no backup.
type reasonFilter struct {
	alarms  map[string][]string // the texts, by instance
	isGiven map[nodeReason]bool // an earlier row has had the reason
	form    textForm            // the brief one does not repeat a reason for another node either
}

type nodeReason struct{ node, reason string }

func (s *Status) newReasonFilter(form textForm) *reasonFilter {
	f := &reasonFilter{form: form, alarms: map[string][]string{}, isGiven: map[nodeReason]bool{}}
	for n := range s.Alarms {
		a := &s.Alarms[n]
		f.alarms[a.Instance] = append(f.alarms[a.Instance], a.Text)
	}
	return f
}

// isNew reports whether neither an earlier row nor an alarm gives a node's reason, and records it.
func (f *reasonFilter) isNew(instance string, p *Peer) bool {
	key := nodeReason{p.Node, p.Reason}
	if p.IsBackup() || f.isGiven[key] {
		return false
	}
	isRepeat := f.form == brief && f.isGiven[nodeReason{reason: p.Reason}]
	f.isGiven[key], f.isGiven[nodeReason{reason: p.Reason}] = true, true
	if isRepeat {
		return false
	}
	hasReason := func(text string) bool { return strings.Contains(text, p.Reason) }
	return !slices.ContainsFunc(f.alarms[instance], hasReason) && !slices.ContainsFunc(f.alarms[""], hasReason)
}

// repeatedFaults returns the nodes that are in FAULT for the same reasons as in an earlier row, if there
// are several.
func (f *reasonFilter) repeatedFaults(places []Peer) (nodes []string) {
	for _, p := range places {
		if p.IsFault() && p.Verdict == "" && f.isGiven[nodeReason{p.Node, p.Reason}] {
			nodes = append(nodes, p.Node)
		}
	}
	return phrase.Either(len(nodes) > 1, nodes, nil)
}
