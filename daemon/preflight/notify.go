package preflight

import (
	"fmt"
	"io"
	"slices"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// NotifyTest is the result of `keepmesh preflight --notify`.
type NotifyTest struct {
	Node       string     `json:"node"`       // the node that sent the test messages
	Deliveries []Delivery `json:"deliveries"` // empty if the node has no means to send one
}

// Delivery is the result of one test message.
type Delivery struct {
	Keyword string `json:"keyword"`         // notify_alarm or smtp_alert
	Error   string `json:"error,omitempty"` // empty if the program or the relay has accepted it
}

// OK reports whether there was a test message, and all were accepted.
func (t *NotifyTest) OK() bool {
	return len(t.Deliveries) > 0 && !slices.ContainsFunc(t.Deliveries, func(d Delivery) bool { return d.Error != "" })
}

// Write prints the result for people.
func (t *NotifyTest) Write(w io.Writer) {
	if len(t.Deliveries) == 0 {
		fmt.Fprintf(w, "%s sends alarms only to its journal. Set notify_alarm in global_defs, or smtp_alert with smtp_server and "+
			"notification_email. If one is set, `keepmesh status` shows why it is disabled.\n", t.Node)
	}
	for _, d := range t.Deliveries {
		if d.Error == "" {
			fmt.Fprintf(w, "%s: %s sent a test message. Check that it has arrived.\n", d.Keyword, t.Node)
		} else {
			fmt.Fprintf(w, "%s: %s could not send a test message (%s).\n", d.Keyword, t.Node, termtext.Line(d.Error))
		}
	}
}
