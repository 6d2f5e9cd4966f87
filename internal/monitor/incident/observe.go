package incident

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// How long an alarm must last before it is announced.
const (
	// Settle applies unless the alarm's kind has another delay. The end of an alarm must last as long.
	Settle = status.AlarmDelay
	// restartSettle applies while a daemon is stopped in order, as for an upgrade.
	restartSettle = 30 * time.Second
)

// How long planned work excuses its alarms, so that forgotten work is reported in the end.
const (
	maxOpenMaintenance = 4 * time.Hour // applies to maintenance without an expiry
	maxPush            = time.Hour
)

// Condition is the set of current alarms with one Key.
type Condition struct {
	Severity status.Severity // the worst
	Reason   string
	Cause    status.Cause
	Node     string // the node that it is about, if known
	Instance string
	// Texts has those of the worst alarms. One fault that causes several alarms has a text for each
	// instance that it affects, or else a single one.
	Texts  []string
	Settle time.Duration // how long it must last
	Muted  Channels      // the channels that must not get it
	// IsExcused means that planned work or another incident explains it. It opens no incident then, and does not
	// close one either.
	IsExcused bool

	subjectNode string // the node in the subject of all its alarms; empty if they differ or have none
}

const (
	criticalRank = 2
	// outageRank is that of a critical alarm about an address without a holder. Such an alarm joins the
	// incident of its cause, which may be critical already.
	outageRank = 3
)

// rank orders alarms by urgency. Below outageRank it is the code of the severity.
func rank(severity status.Severity, reason string) int {
	if severity == status.Critical && reason == string(reasoncode.NoHolder) {
		return outageRank
	}
	return severity.Code()
}

func rankOf(a *status.Alarm) int { return rank(a.Severity, string(a.Reason)) }

func (c *Condition) rank() int { return rank(c.Severity, c.Reason) }

func (e *Entry) rank() int { return rank(e.Severity, e.Reason) }

// Observation is one status of the cluster, reduced to what decides about messages.
type Observation struct {
	Conditions map[Key]*Condition
	Silent     map[string]bool // the members that cannot report their own alarms, by name
	Critical   map[string]bool // the instances with a critical alarm, by name
	HasQuorum  bool
	// MayBeUnserved means that an address has lacked a known holder for longer than a failover takes, or
	// that its holder may be cut off.
	MayBeUnserved bool
}

// seemsCutOff reports whether the observer itself may have lost its network.
func (o *Observation) seemsCutOff() bool { return o.MayBeUnserved && !o.HasQuorum && len(o.Silent) > 0 }

// MailFilter has the exceptions from smtp_alert.
type MailFilter struct {
	NoFaults  bool     // no_email_faults
	Instances []string // those with smtp_alert off
}

// Observe reduces a status.
func Observe(s *status.Status, filter MailFilter) Observation {
	o := Observation{Conditions: map[Key]*Condition{}, Silent: silentMembers(s), Critical: map[string]bool{}}
	o.HasQuorum = s.Quorum.Have
	o.MayBeUnserved = slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool {
		return a.Cause == status.CauseHolderUncertain || rankOf(&a) == outageRank
	})
	outages := map[Key]bool{}
	for i := range s.Alarms {
		if a := &s.Alarms[i]; a.Severity == status.Critical {
			o.Critical[a.Instance] = a.Instance != ""
			outages[keyOf(a)] = true
		}
	}
	unexcused := map[Key][]*status.Alarm{}
	for i := range s.Alarms {
		a := &s.Alarms[i]
		if key := keyOf(a); !outages[key] && o.isExcused(s, a) {
			o.Conditions[key] = &Condition{IsExcused: true}
		} else {
			unexcused[key] = append(unexcused[key], a)
		}
	}
	for key, alarms := range unexcused {
		o.Conditions[key] = conditionOf(s, alarms, &filter)
	}
	return o
}

// conditionOf combines the alarms of one key. The worst leads, and among equals the one that states
// the verdict.
func conditionOf(s *status.Status, alarms []*status.Alarm, filter *MailFilter) *Condition {
	slices.SortStableFunc(alarms, func(a, b *status.Alarm) int {
		return cmp.Or(rankOf(b)-rankOf(a), cmp.Compare(b.Service, a.Service))
	})
	lead := alarms[0]
	c := &Condition{
		Severity: lead.Severity, Reason: cmp.Or(string(lead.Reason), lead.Kind), Cause: lead.Cause, Instance: lead.Instance,
		Texts: []string{lead.String()}, Settle: settleTime(s, lead), Muted: filter.muted(lead),
	}
	if lead.Reason == reasoncode.InMaintenance && lead.Severity == status.Advice && lead.Service != "" {
		c.Severity = status.Warning // it is overdue, and has cost the redundancy
	}
	c.subjectNode, _ = strings.CutPrefix(lead.Subject, lead.Instance+"@")
	seen := map[string]bool{"": true, affected(lead): true}
	for _, a := range alarms {
		if a.Subject != status.SubjectOf(lead.Instance, c.subjectNode) {
			c.subjectNode = ""
		}
		c.Node = cmp.Or(c.Node, a.Node)
		addsNothing := a == lead || rankOf(a) != rankOf(lead) || a.Incident != "" && (seen[affected(a)] || lead.Instance == "")
		if !addsNothing {
			seen[affected(a)] = true
			c.Texts = append(c.Texts, a.String())
			c.Muted &= filter.muted(a)
		}
	}
	isCause := func(a *status.Alarm) bool { return a.Severity == status.Warning && a.Reason != lead.Reason }
	if at := slices.IndexFunc(alarms, isCause); at >= 0 && lead.Reason == reasoncode.NoHolder {
		explained := *lead
		explained.Text += ". Cause: " + alarms[at].Text
		c.Texts[0] = explained.String()
	}
	return c
}

// affected identifies what an alarm adds to its incident. That is its instance, with two exceptions.
func affected(a *status.Alarm) string {
	switch {
	case rankOf(a) == outageRank: // a virtual router has one such alarm, and may share its name with another
		return a.Text
	case a.Cause == status.CauseCheckFailsOnHolder: // the first check may only state a preference
		return a.Subject
	}
	return a.Instance
}

func silentMembers(s *status.Status) map[string]bool {
	silent := map[string]bool{}
	for i := range s.Members {
		if m := &s.Members[i]; m.Status != status.MemberAlive {
			silent[m.Name] = true
		}
	}
	for _, name := range s.Absent {
		silent[name] = true
	}
	return silent
}

func keyOf(a *status.Alarm) Key {
	if a.Incident != "" {
		return Key(a.Incident)
	}
	node := a.Node
	if status.KindOf(a.Kind).IsOwn {
		node = "" // equal alarms of several nodes are merged under the name of any of them
	}
	return Key(strings.Join([]string{a.Kind, node, a.Instance}, "/"))
}

// isExcused reports whether a push, maintenance or another incident explains an alarm that is no
// part of an outage.
func (o *Observation) isExcused(s *status.Status, a *status.Alarm) bool {
	isPushing := s.Push != nil && s.AsOf.Sub(s.Push.Since) < maxPush
	excuses := status.KindOf(a.Kind).Excuses
	switch {
	case o.Critical[a.Instance]:
		return true // the outage of its instance comes first
	case isPushing && excuses&status.ByPush != 0:
		return true
	case excuses&status.ByAnyMaintenance != 0:
		return slices.ContainsFunc(s.Maintenance, func(m status.Maintenance) bool { return isMaintained(s, m.Node) })
	case isMaintained(s, a.Node):
		return true
	case excuses&status.ByBrokenDisk != 0 && hasBrokenDisk(s, a.Node):
		return true
	case len(o.Silent) > 0 && a.Kind == status.OfMesh && a.TryOn != "":
		return true // a seed is unreachable, which the alarm about its node has said already
	case len(o.Silent) == 0 || excuses&status.ByAbsence == 0:
		return false
	}
	for name := range o.Silent {
		if !isMaintained(s, name) {
			return false
		}
	}
	return true
}

func hasBrokenDisk(s *status.Status, node string) bool {
	return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool {
		return a.Kind == status.OfStore && a.Node == node && a.Severity != status.Advice
	})
}

func isMaintained(s *status.Status, node string) bool {
	m := s.Maintained(node)
	return m != nil && (!m.Until.IsZero() || s.AsOf.Sub(m.Since) < maxOpenMaintenance)
}

func settleTime(s *status.Status, a *status.Alarm) time.Duration {
	hasLeft := func(m status.Member) bool { return m.Status == status.MemberLeft && (a.Node == "" || a.Node == m.Name) }
	switch {
	case a.Severity == status.Critical:
		return Settle
	case status.KindOf(a.Kind).Delay != 0:
		return status.KindOf(a.Kind).Delay
	case slices.ContainsFunc(s.Members, hasLeft):
		return restartSettle
	}
	return Settle
}

// muted returns the channels that do not get an alarm. None gets the alarm about its own failure.
func (f *MailFilter) muted(a *status.Alarm) Channels {
	switch {
	case a.Kind == status.OfAlarmProgram:
		return Program
	case a.Kind == status.OfAlarmMail, a.Kind == status.OfFault && f.NoFaults, slices.Contains(f.Instances, a.Instance):
		return Mail
	}
	return 0
}

// hides reports whether a worse problem may hide the alarm of an open incident.
func (o *Observation) hides(e *Entry) bool { return o.Silent[e.Node] || o.Critical[e.Instance] }
