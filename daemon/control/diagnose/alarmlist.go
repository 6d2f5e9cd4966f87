package diagnose

import (
	"fmt"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// alarmList collects the alarms of one Assemble.
type alarmList []*alarm

// alarm is an entry of that list. Its methods complete it, and return it for the next one.
type alarm struct{ status.Alarm }

// add adds an alarm with the usual severity and the suggested command of its kind.
func (c *alarmList) add(kind, instance, format string, args ...any) *alarm {
	a := &alarm{status.NewAlarm(kind, fmt.Sprintf(format, args...))}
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
