package e2e

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// An operator injects a fault, repairs it, and reads every node. Each says what acceptanceTable
// requires, and nothing that it does not allow.
func TestAcceptance(t *testing.T) {
	t.Parallel()
	needsIdleMachine(t) // see lingerTime
	for setup, setupName := range setupNames {
		for fault := range ordinaryFaults {
			for role, roleName := range map[roles]string{onHolder: "holder", onBackup: "backup"} {
				name := setupName + "/" + roleName + "/" + fault
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					x := &trial{trialSite: newTrialSite(t, setup), fault: fault, role: role, said: map[statement]string{}, open: map[string]bool{}}
					x.carryOut()
				})
			}
		}
	}
}

// statement is a code that a side has reported; see acceptanceTable.
type statement struct {
	by   sides
	code string
}

// trial is one fault on one cluster.
type trial struct {
	*trialSite
	fault  string
	role   roles
	victim *member

	injectedAt, repairedAt time.Time
	loggedBefore           map[*lab.Proc]int    // the length of each daemon's output when the fault began
	said                   map[statement]string // with the first text of each
	open                   map[string]bool      // the incidents of which the webhook has heard, and not of their end
}

const (
	// faultTime lets a node that is cut off become its own reporter, and try twice to deliver its messages.
	faultTime = 45 * time.Second
	// afterRepairTime covers the delivery of such a message after the repair.
	afterRepairTime = 20 * time.Second
	// lingerTime is how long an alarm may outlast the repair, until the nodes have found each other.
	lingerTime = 12 * time.Second
)

func (x *trial) carryOut() {
	holder := x.startCluster()
	x.victim = phrase.Either(x.role == onHolder, holder, x.other(holder))
	x.loggedBefore = map[*lab.Proc]int{}
	for _, m := range x.nodes {
		x.loggedBefore[m.proc] = len(m.proc.Output())
	}
	x.injectedAt = time.Now()
	repair := ordinaryFaults[x.fault].inject(x.trialSite, x.victim)
	x.watch(faultTime, func() bool {
		return !slices.ContainsFunc(x.missing(), func(s statement) bool { return !strings.HasPrefix(s.code, "event:") })
	})
	before := x.cluster(x.other(x.victim), "reply", func(*status.Status) bool { return true })
	x.readMessages()
	x.repairedAt = time.Now()
	repair()
	x.watch(afterRepairTime, func() bool { return len(x.open) == 0 })
	after := x.cluster(x.victim, "be healthy", func(s *status.Status) bool { return s.Code() == 0 })
	if moved := found(&after).OwnerSince.Sub(found(&before).OwnerSince); x.setup == threeFenced && moved.Abs() > 5*time.Second {
		x.t.Errorf("the repair has moved owner_since by %v: %s", moved, found(&after).OwnerReason)
	}
	x.readEvents()
	x.readLogs()
	x.judge()
}

// startCluster returns the holder, once every node is healthy and votes.
func (x *trial) startCluster() *member {
	for _, m := range x.nodes {
		x.start(m)
	}
	x.pass(10 * time.Second) // a new daemon reports no alarms at first
	var now status.Status
	for _, m := range x.nodes {
		x.mustCLI(m, "status", "--wait", "20s")
		now = x.cluster(m, "know the holder", func(s *status.Status) bool { return s.Service.State == status.Redundant })
	}
	return x.nodes[slices.IndexFunc(x.nodes, func(m *member) bool { return m.Name() == found(&now).Owner })]
}

// watch reads the alarms and messages for a time, and for up to a minute more until done.
func (x *trial) watch(minimum time.Duration, done func() bool) {
	for end := time.Now().Add(minimum); time.Now().Before(end) || (!done() && time.Since(end) < time.Minute); {
		x.pass(time.Second)
		for _, m := range x.nodes {
			if m != x.victim || !ordinaryFaults[x.fault].endsDaemon || !x.repairedAt.IsZero() {
				x.readAlarms(m)
			}
		}
		x.readMessages()
	}
}

func (x *trial) sideOf(node string) sides {
	return phrase.Either(node == x.victim.Name(), byVictim, byOthers)
}

func (x *trial) record(node, code, text string, at time.Time) {
	if s := (statement{x.sideOf(node), code}); x.said[s] == "" {
		x.said[s] = fmt.Sprintf("%s after %.1f s: %s", node, at.Sub(x.injectedAt).Seconds(), text)
	}
}

func (x *trial) readAlarms(m *member) {
	s, err := x.ask(m)
	if err != nil {
		x.t.Log(err) // it may be starting, and has to reply in the end
		return
	}
	isDiscovering := slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Cause == status.CauseDiscovering })
	for _, a := range s.Alarms {
		if isDiscovering && a.Cause == status.CauseHolderUnknown {
			continue // only the other members can tell it
		}
		code := string(a.Cause)
		wasRaised := x.said[statement{byVictim, code}]+x.said[statement{byOthers, code}] != ""
		if wasRaised && time.Since(x.repairedAt) < lingerTime {
			continue
		}
		if !x.repairedAt.IsZero() {
			code = "repair:" + code
		}
		if a.Severity != status.Advice {
			x.record(m.Name(), code, a.Text, time.Now())
		}
	}
	if i := found(&s); i != nil && s.Service.InMinority && i.Owner != "" && x.repairedAt.IsZero() {
		x.record(m.Name(), "names_holder", s.Service.Text, time.Now())
	}
}

func (x *trial) readMessages() {
	for _, n := range x.takeNotices() {
		if n.State == "resolved" {
			clear(x.open) // one message may end several incidents
			continue
		}
		x.open[n.Incident] = true
		code := string(n.Severity) + ":" + n.Reason
		if !x.repairedAt.IsZero() {
			code = "repair:" + code
		}
		x.record(n.Reporter, code, n.Text, time.Now())
	}
}

// isWarning reports whether an event says that something is wrong.
func isWarning(e *events.Event) bool {
	return e.Kind == reasoncode.KindAlarm || slices.Contains([]reasoncode.Code{
		reasoncode.MemberSuspect, reasoncode.MemberDead, reasoncode.NodeIsolated, reasoncode.ProbesUnusable,
		reasoncode.AddressesSilenced, reasoncode.AdvertSendFailed, reasoncode.CloudMoveFailed, reasoncode.ProcessExited,
	}, e.Reason)
}

func (x *trial) readEvents() {
	dir, err := x.victim.Outside(lab.RunDir)
	x.must(err)
	var silencedAt, replacedAt time.Time
	x.must(client.New(dir).Events(deadline(x.t, waitTimeout), x.injectedAt, false, func(e events.Event) error {
		if e.Reason == reasoncode.AddressesSilenced && silencedAt.IsZero() {
			silencedAt = e.At
		}
		if e.To == "MASTER" && replacedAt.IsZero() {
			replacedAt = e.At
		}
		code := phrase.Either(e.At.After(x.repairedAt), "repair:event:", "event:") + string(e.Reason)
		if e.Member != "" && x.sideOf(e.Member) == x.sideOf(e.Node) {
			code += "_of_healthy_node"
		}
		if isWarning(&e) {
			x.record(e.Node, code, e.Text, e.At)
		}
		return nil
	}))
	if x.setup&fencedSetups != 0 && !replacedAt.IsZero() && silencedAt.After(replacedAt) {
		x.t.Errorf("the holder is said to have gone silent %v after the takeover", silencedAt.Sub(replacedAt))
	}
}

var loudLine = regexp.MustCompile(`(?m) (WARN|ERROR) .*$`)

// readLogs judges the start and the fault separately, because each may make two holders for a moment.
func (x *trial) readLogs() {
	for _, m := range x.nodes {
		output, fault := m.proc.Output(), x.loggedBefore[m.proc]
		x.noRepeatedWarning(m, output[:fault])
		x.noRepeatedWarning(m, output[fault:])
	}
}

func (x *trial) noRepeatedWarning(m *member, log string) {
	seen := map[string]bool{}
	for _, line := range loudLine.FindAllString(log, -1) {
		if seen[line] {
			x.t.Errorf("%s logs twice:%s", m.Name(), line)
		}
		seen[line] = true
	}
}

// expected returns the statements of the rows that apply, and whether each is required.
func (x *trial) expected() map[statement]bool {
	out := map[statement]bool{}
	for _, row := range acceptanceTable {
		if !slices.Contains(strings.Fields(row.faults), x.fault) || row.on&x.role == 0 || row.in&x.setup == 0 {
			continue
		}
		for _, side := range []sides{byVictim, byOthers, byReporter} {
			for code := range strings.FieldsSeq(row.must + " " + row.may) {
				if s := (statement{side, code}); row.by&side != 0 {
					out[s] = out[s] || slices.Contains(strings.Fields(row.must), code)
				}
			}
		}
	}
	return out
}

func (x *trial) missing() (out []statement) {
	for s, isRequired := range x.expected() {
		isSaid := x.said[s] != ""
		if s.by == byReporter {
			isSaid = x.said[statement{byVictim, s.code}]+x.said[statement{byOthers, s.code}] != ""
		}
		if isRequired && !isSaid {
			out = append(out, s)
		}
	}
	return out
}

func (x *trial) judge() {
	names, expected := map[sides]string{byVictim: "victim", byOthers: "others", byReporter: "reporter"}, x.expected()
	for _, s := range x.missing() {
		x.t.Errorf("missing from the %s: %s", names[s.by], s.code)
	}
	for s, text := range x.said {
		_, isAllowed := expected[s]
		if _, isReporters := expected[statement{byReporter, s.code}]; !isAllowed && !isReporters {
			x.t.Errorf("unexpected from the %s: %s (%s)", names[s.by], s.code, text)
		}
	}
	if len(x.open) > 0 {
		x.t.Errorf("never resolved: %q", slices.Sorted(maps.Keys(x.open)))
	}
}
