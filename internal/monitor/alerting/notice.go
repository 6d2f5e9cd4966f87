package alerting

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// programTimeout is how long notify_alarm may take for one message.
const programTimeout = 20 * time.Second

// testReason is the reason code of `keepmesh preflight --notify`.
const testReason = "test"

// Notice is a message as its recipient sees it, and the standard input of notify_alarm. Its strings
// have no control characters.
type Notice struct {
	State    incident.State  `json:"state"`
	Severity status.Severity `json:"severity"`
	Reason   string          `json:"reason"`
	Text     string          `json:"text"`
	ID       string          `json:"id"` // the same for each attempt to deliver it
	At       time.Time       `json:"at"`
	Cluster  string          `json:"cluster"`
	Reporter string          `json:"reporter"`
	Incident string          `json:"incident,omitempty"`
	Node     string          `json:"node,omitempty"`
	Instance string          `json:"instance,omitempty"`

	Mailed []string `json:"-"` // the recipients that have its mail already
}

func (s *Service) noticeOf(m *incident.Message) *Notice {
	n := &Notice{
		State: m.State, Severity: m.Severity, Reason: m.Reason, Text: m.Text, ID: fmt.Sprintf("%s-%d", m.Reporter, m.Version),
		At: m.At, Cluster: s.config().Cluster, Reporter: m.Reporter, Incident: string(m.Key), Node: m.Node, Instance: m.Instance,
	}
	termtext.Fields(n)
	n.Mailed = m.Mailed
	return n
}

// Key identifies the message among those of all clusters.
func (n *Notice) Key() string { return fmt.Sprintf("%s %s %d", n.Cluster, n.ID, n.At.UnixNano()) }

// Subject returns the subject of its mail, without the router_id.
func (n *Notice) Subject() string {
	const maxLength = 120 // bytes of the text
	text := n.Text
	if len(text) > maxLength {
		text = strings.ToValidUTF8(text[:maxLength], "") + "..."
	}
	label := string(n.Severity)
	if n.State == incident.Resolved {
		label = string(n.State)
	}
	return strings.ToUpper(label) + ": " + text
}

// Body returns the text of its mail.
func (n *Notice) Body() string {
	return fmt.Sprintf("%s\n\nState:    %s\nSeverity: %s\nReason:   %s\nCluster:  %s\nReporter: %s\n",
		n.Text, n.State, n.Severity, n.Reason, cmp.Or(n.Cluster, "none"), n.Reporter)
}

// ProgramSender returns the Sender that runs a resolved notify_alarm command.
func ProgramSender(exec *script.Executor, cmd script.Command) Sender {
	cmd.Capture, cmd.NeedsHome = true, true
	return func(ctx context.Context, n *Notice) ([]string, error) { return nil, runProgram(ctx, exec, cmd, n) }
}

func runProgram(ctx context.Context, exec *script.Executor, cmd script.Command, n *Notice) error {
	ctx, cancel := context.WithTimeout(ctx, programTimeout)
	defer cancel()
	input, err := json.Marshal(n)
	if err != nil {
		return err
	}
	cmd.Input = append(input, '\n')
	run := exec.Start(cmd, []string{string(n.State), string(n.Severity), n.Reason, n.Text}, programTimeout, nil)
	select {
	case <-run.Ended():
	case <-ctx.Done():
		run.Terminate()
		return fmt.Errorf("the program did not finish within %v", programTimeout)
	}
	if result := run.Result(); !result.OK() {
		return errors.New(result.String() + scriptoutput.Quote(run.LastLine()))
	}
	return nil
}
