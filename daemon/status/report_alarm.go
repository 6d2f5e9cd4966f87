package status

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Severity says how urgent an alarm is.
type Severity string

// The severities. Critical means that an address has no holder, several, an unreachable one, or one
// whose service has failed. Advice is no reason to wake anybody.
const (
	Critical Severity = "critical"
	Warning  Severity = "warning"
	Advice   Severity = "note"
)

// exitCodes maps severities to the exit codes of status --check.
var exitCodes = map[Severity]int{Critical: 2, Warning: 1}

// Code returns the exit code of status --check for an alarm of this severity. A worse severity has
// a higher code.
func (s Severity) Code() int { return exitCodes[s] }

// Alarm is a problem that an operator should look at. Programs decide by Severity and Kind.
type Alarm struct {
	Severity Severity  `json:"severity"`
	Kind     string    `json:"kind,omitempty"` // one of the Of constants
	Node     string    `json:"node,omitempty"`
	Instance string    `json:"instance,omitempty"`
	Text     string    `json:"text"`
	Try      string    `json:"try,omitempty"`    // a command that fixes the problem or shows more
	TryOn    string    `json:"try_on,omitempty"` // the nodes on which to run Try; empty if it works on any
	At       time.Time `json:"at,omitzero"`      // when the problem was last seen; zero if it is current
	// Reason is set on the alarms that can degrade the verdict. Unlike Kind, it stays the same while
	// the diagnosis changes, as from a silent host to a stopped daemon. An alarm with
	// reasoncode.InMaintenance describes something planned.
	Reason reasoncode.Code `json:"reason,omitempty"`
	// Incident is the same for all alarms that one fault causes, such as a dead node and the quorum
	// that it takes along, or a check that many instances track. It is the same on every node, and
	// stays so while the fault lasts. It is empty for an alarm that stands alone.
	Incident string `json:"incident,omitempty"`
	// Service is the cluster's verdict on the one alarm that states its cause, and empty on all others.
	Service ServiceState `json:"service,omitempty"`
	// Cause and Subject identify the alarm while its text changes. Subject is a node, a topic such as an
	// instance with one of its checks, or both as TOPIC@NODE. It is empty for the cluster as a whole.
	Cause   Cause  `json:"cause,omitempty"`
	Subject string `json:"subject,omitempty"`
	// RaisedBy lists, for people, the nodes that raise the alarm themselves. It is empty for a finding of the
	// queried node about the cluster.
	RaisedBy string `json:"raised_by,omitempty"`
	// IsUpcoming marks a warning about a problem that has not begun, such as a certificate that is still valid.
	IsUpcoming bool `json:"upcoming,omitempty"`
}

// Code returns the exit code of status --check: 2 with a critical alarm, 1 with a warning, else 0.
func (s *Status) Code() int {
	code := 0
	for _, a := range s.Alarms {
		code = max(code, a.Severity.Code())
	}
	return code
}
