package diagnose

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// alarmList collects the alarms of one Assemble.
type alarmList []*alarm

// alarm is an entry of that list. Its methods complete it, and return it for the next one.
type alarm struct {
	status.Alarm
	detail string // what it concerns besides the instance, such as a check
	where  string // the node of its subject, if that is not Alarm.Node
}

// add adds an alarm with the usual severity and the suggested command of its kind.
func (c *alarmList) add(kind, instance, format string, args ...any) *alarm {
	a := &alarm{Alarm: status.NewAlarm(kind, fmt.Sprintf(format, args...))}
	a.Instance, a.Try = instance, status.Try(kind, "INSTANCE", instance)
	*c = append(*c, a)
	return a
}

// daemonDown adds an alarm about the daemon of a node, whose service is to be inspected there.
func (c *alarmList) daemonDown(node, format string, args ...any) *alarm {
	return c.add(status.OfDaemon, "", format, args...).runOn(node)
}

// as gives the alarm another severity than the usual one.
func (a *alarm) as(severity status.Severity) *alarm {
	a.Severity = severity
	return a
}

// runOn names the node on which to run the alarm's command.
func (a *alarm) runOn(node string) *alarm {
	a.TryOn = node
	return a
}

// because gives the alarm a cause that is finer than its kind.
func (a *alarm) because(cause status.Cause) *alarm {
	a.Cause = cause
	return a
}

// of adds a detail to the alarm's subject.
func (a *alarm) of(detail string) *alarm {
	a.detail = detail
	return a
}

// on names the node of the alarm's subject. Unlike about, it does not change the alarm's incident.
func (a *alarm) on(node string) *alarm {
	a.where = node
	return a
}

// identified returns the finished alarm, with its cause and subject.
func (a *alarm) identified() status.Alarm {
	out := a.Alarm
	out.Cause = cmp.Or(a.Cause, status.Cause(a.Kind))
	topic := strings.Trim(a.Instance+"/"+a.detail, "/")
	if topic == "" && a.where != "" {
		topic = a.Kind // only the absence of a node has nothing but that node as its subject
	}
	out.Subject = status.SubjectOf(topic, cmp.Or(a.where, a.Node))
	return out
}
