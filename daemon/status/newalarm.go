package status

import "time"

// NewAlarm returns an alarm with the usual severity of its kind.
func NewAlarm(kind, text string) Alarm {
	return Alarm{Severity: KindOf(kind).Severity, Kind: kind, Text: text}
}

// As returns the alarm with another severity, for a case that is more or less urgent than its kind.
func (a Alarm) As(severity Severity) Alarm {
	a.Severity = severity
	return a
}

// Because returns the alarm with a cause that is finer than its kind.
func (a Alarm) Because(cause Cause) Alarm {
	a.Cause = cause
	return a
}

// WithInstance returns the alarm with the instance that it concerns.
func (a Alarm) WithInstance(name string) Alarm {
	a.Instance = name
	return a
}

// WithTry returns the alarm with a suggested command.
func (a Alarm) WithTry(command string) Alarm {
	a.Try = command
	return a
}

// WithTime returns the alarm with the time of its cause.
func (a Alarm) WithTime(at time.Time) Alarm {
	a.At = at
	return a
}
