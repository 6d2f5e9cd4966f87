package incident

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// world polls a status every FastPoll, and collects the messages.
type world struct {
	t        *testing.T
	status   status.Status
	filter   MailFilter
	channels Channels
	tracker  Tracker
	ledger   Ledger
	messages []Message
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, channels: Program | Mail}
	w.status.AsOf = time.Unix(1e9, 0)
	w.status.Members = []status.Member{{Name: "lb1", Status: status.MemberAlive}, {Name: "lb2", Status: status.MemberAlive}}
	return w
}

// show lets the status have the given alarms for some time.
func (w *world) show(d time.Duration, alarms ...status.Alarm) {
	w.status.Alarms = alarms
	for end := w.status.AsOf.Add(d); w.status.AsOf.Before(end); w.status.AsOf = w.status.AsOf.Add(FastPoll) {
		added, _ := w.tracker.Step(&w.ledger, &Input{Observe(&w.status, w.filter), w.status.AsOf, "lb1", w.channels})
		w.messages = append(w.messages, added...)
	}
}

// sent checks the messages since its last call that go to any channel, and returns them.
func (w *world) sent(want ...string) (messages []Message) {
	w.t.Helper()
	var got []string
	for _, m := range w.messages {
		if m.Pending != 0 {
			got = append(got, fmt.Sprint(m.State, " ", m.Severity, " ", m.Reason))
			messages = append(messages, m)
		}
	}
	w.messages = nil
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Fatalf("messages (-want +got):\n%s", diff)
	}
	return messages
}

func (w *world) setLB2(state string) { w.status.Members[1].Status = state }

func warning(kind, node, instance string) status.Alarm {
	return status.Alarm{Severity: status.Warning, Kind: kind, Node: node, Instance: instance, Text: kind + " " + node + " " + instance}
}

func withSeverity(a status.Alarm, severity status.Severity) status.Alarm {
	a.Severity = severity
	return a
}

func partOf(incident string, a status.Alarm) status.Alarm {
	a.Incident = incident
	return a
}

var (
	down    = partOf("down/lb2", warning(status.OfNode, "lb2", ""))
	fault   = warning(status.OfFault, "lb2", "VI_1")
	outage  = withSeverity(warning(status.OfHolder, "", "VI_1"), status.Critical)
	expires = warning(status.OfCertificate, "lb2", "")
)

const awhile = 20 * time.Second

func TestIncidentHasOneMessageAtEachEnd(t *testing.T) {
	w := newWorld(t)
	w.show(Settle, down)
	w.sent()
	if !w.tracker.IsWatching() {
		t.Error("an alarm that has not settled is not watched")
	}
	reworded := partOf(down.Incident, warning(status.OfDaemon, "lb2", ""))
	w.show(time.Hour, down)
	w.show(time.Hour, reworded, partOf(down.Incident, warning(status.OfQuorum, "", "")))
	w.show(Settle - FastPoll)
	w.show(time.Hour, down)
	w.sent("firing warning node")
	if w.tracker.IsWatching() {
		t.Error("an announced alarm is still watched")
	}
	w.show(time.Hour)
	w.sent("resolved warning node")
	if len(w.tracker.tracks) > 0 {
		t.Errorf("the tracker still has %v", w.tracker.tracks)
	}
}

func TestShortAlarmsAndNotesSendNothing(t *testing.T) {
	w := newWorld(t)
	for range 3 {
		w.show(3*FastPoll, outage, down)
		w.show(FastPoll)
		if !w.tracker.IsWatching() {
			t.Error("polls would be too rare to see an alarm flap")
		}
	}
	w.show(time.Minute)
	w.show(FastPoll, withSeverity(expires, status.Advice))
	if w.tracker.IsWatching() {
		t.Error("a note causes extra polls")
	}
	w.show(time.Hour, withSeverity(expires, status.Advice))
	if len(w.messages) != 1 {
		t.Errorf("the journal gets %v, want only the note", w.messages)
	}
	w.show(time.Hour)
	w.sent()
}

func TestWorseningIsAnnounced(t *testing.T) {
	w := newWorld(t)
	w.show(awhile, withSeverity(fault, status.Advice))
	w.show(awhile, fault)
	w.show(awhile, withSeverity(fault, status.Critical))
	w.sent("firing warning fault", "firing critical fault")
	w.show(awhile, fault)
	w.sent("firing warning fault")
	w.show(awhile, withSeverity(fault, status.Critical))
	w.show(awhile, withSeverity(fault, status.Advice))
	w.show(awhile)
	w.sent("firing critical fault", "resolved critical fault")

	other := warning(status.OfCertificate, "lb1", "")
	w.show(awhile, expires)
	w.show(awhile, expires, other)
	w.show(awhile, other)
	if text := w.sent("firing warning certificate", "firing warning certificate")[1].Text; !strings.Contains(text, other.Text) {
		t.Errorf("the second message is %q", text)
	}
}

func TestOneFaultIsOneMessage(t *testing.T) {
	w := newWorld(t)
	unserved := partOf(down.Incident, outage)
	unserved.Reason = reasoncode.NoHolder
	w.show(time.Hour, down, unserved, partOf(down.Incident, fault), warning(status.OfFault, "lb1", "VI_1"))
	w.show(awhile)
	if m := w.sent("firing critical no_holder", "resolved critical no_holder")[0]; m.Text != outage.Text+". Cause: "+down.Text || m.Node != "lb2" {
		t.Errorf("the message is %+v", m)
	}
}

func TestDeadPeerIsNotReportedAgainAsASeed(t *testing.T) {
	seed := warning(status.OfMesh, "lb1", "")
	seed.TryOn = "10.0.0.12"
	w := newWorld(t)
	w.setLB2(status.MemberDead)
	w.show(time.Hour, down, seed)
	w.sent("firing warning node")
}

func TestFullDiskIsOneIncident(t *testing.T) {
	w := newWorld(t)
	w.show(time.Hour, warning(status.OfLog, "lb1", ""), warning(status.OfStore, "lb1", ""))
	w.sent("firing warning store")
}

func TestForgottenMaintenanceIsReported(t *testing.T) {
	w := newWorld(t)
	w.status.Maintenance = []status.Maintenance{{Node: "lb2", Since: w.status.AsOf}}
	note := status.Alarm{Severity: status.Advice, Kind: status.OfService, Node: "lb2", Reason: reasoncode.InMaintenance, Service: status.NoSpare}
	w.show(maxOpenMaintenance, note)
	w.sent()
	w.show(awhile, note)
	w.sent("firing warning in_maintenance")
}

func TestManyInstancesShareAMessage(t *testing.T) {
	w := newWorld(t)
	var alarms []status.Alarm
	for n := range 1000 {
		alarms = append(alarms, warning(status.OfRefusal, "", fmt.Sprint("VI_", n)))
	}
	w.show(FastPoll, alarms[:10]...)
	w.show(awhile, alarms...)
	w.show(awhile)
	if text := w.sent("firing warning refusal", "resolved warning refusal")[0].Text; !strings.HasSuffix(text, "and 997 more") {
		t.Errorf("the text is %q", text)
	}
}

func TestWorseProblemIsNoAllClear(t *testing.T) {
	w := newWorld(t)
	w.show(awhile, fault)
	w.show(time.Hour, outage)
	w.sent("firing warning fault", "firing critical holder")
	w.show(awhile, expires)
	w.messages = nil
	w.setLB2(status.MemberDead)
	w.show(time.Hour, down)
	w.setLB2(status.MemberAlive)
	w.show(time.Hour, expires)
	w.sent("firing warning node", "resolved warning node")
}

func TestFlappingIsSummarised(t *testing.T) {
	for _, c := range []struct {
		on, off time.Duration
		want    int // messages up to the summary
	}{
		{FastPoll, FastPoll, 1}, {4 * time.Second, 30 * time.Second, 1}, {awhile, awhile, 5}, {awhile, 3 * time.Minute, 5},
	} {
		w := newWorld(t)
		for range 50 {
			w.show(c.on, fault)
			w.show(c.off)
		}
		if len(w.messages) != c.want || !strings.HasPrefix(w.messages[c.want-1].Text, "Flapping") {
			t.Fatalf("%v on and %v off send %v", c.on, c.off, w.messages)
		}
		w.messages = nil
		w.show(max(minFlapQuiet, 2*c.off))
		w.sent("resolved warning fault")
	}
}

func TestRebootUnderMaintenanceSendsNothing(t *testing.T) {
	quorum := warning(status.OfQuorum, "", "")
	w := newWorld(t)
	w.status.Maintenance = []status.Maintenance{{Node: "lb2", Since: w.status.AsOf}}
	w.show(time.Minute, fault)
	w.setLB2(status.MemberDead)
	w.show(time.Hour, down, quorum)
	w.sent()
	w.show(awhile, down, quorum, outage, warning(status.OfFault, "lb1", "VI_2"))
	w.sent("firing critical holder", "firing warning fault")
	w.show(awhile, down)
	w.messages = nil
	w.show(maxOpenMaintenance, down)
	w.sent("firing warning node")
}

func TestUpgradeAndPushSendNothing(t *testing.T) {
	w := newWorld(t)
	w.setLB2(status.MemberLeft)
	w.show(restartSettle, down)
	w.setLB2(status.MemberAlive)
	w.show(5*time.Minute, warning(status.OfEdit, "lb1", ""))
	w.status.Push = &status.Push{Since: w.status.AsOf}
	differs := warning(status.OfConfig, "lb2", "")
	w.show(10*time.Minute, differs)
	w.sent()
	w.show(awhile, differs, down)
	w.sent("firing warning node")
	w.show(maxPush, differs, down)
	w.sent("firing warning config")
}

func TestChannelsOfAMessage(t *testing.T) {
	for _, c := range []struct {
		alarm  status.Alarm
		filter MailFilter
		want   Channels
	}{
		{fault, MailFilter{Instances: []string{"VI_2"}}, Program | Mail},
		{fault, MailFilter{Instances: []string{"VI_1"}}, Program},
		{fault, MailFilter{NoFaults: true}, Program},
		{down, MailFilter{NoFaults: true}, Program | Mail},
		{warning(status.OfAlarmProgram, "lb1", ""), MailFilter{}, Mail},
		{warning(status.OfAlarmMail, "lb1", ""), MailFilter{}, Program},
	} {
		w := newWorld(t)
		w.filter = c.filter
		w.show(time.Minute, c.alarm)
		w.show(time.Minute)
		if len(w.messages) != 2 || w.messages[0].Pending != c.want || w.messages[1].Pending != c.want {
			t.Errorf("%s with %+v sends %+v, want channels %d", c.alarm.Text, c.filter, w.messages, c.want)
		}
	}
}

func TestNewChannelGetsOpenIncidents(t *testing.T) {
	w := newWorld(t)
	w.channels = Mail
	w.show(awhile, down)
	w.channels = Mail | Program
	w.show(time.Hour, down)
	if got := w.sent("firing warning node", "firing warning node"); got[0].Pending != Mail || got[1].Pending != Program {
		t.Errorf("the messages are %+v", got)
	}
}

func TestUndeliveredMessageNeverExpires(t *testing.T) {
	w := newWorld(t)
	w.show(awhile, down)
	w.status.AsOf = w.status.AsOf.AddDate(1, 0, 0)
	w.show(awhile, down)
	w.sent("firing warning node")
	if got := w.ledger.Waiting(Program); got != 1 {
		t.Errorf("%d messages wait", got)
	}
}

func TestFullLedgerAnnouncesAnOpenIncidentAgain(t *testing.T) {
	for _, isMerged := range []bool{false, true} {
		for _, alarms := range [][]status.Alarm{{fault}, {fault, warning(status.OfFault, "lb2", "VI_2")}} {
			w := newWorld(t)
			w.show(awhile, alarms...)
			first := w.sent("firing warning fault")[0]
			w.ledger.Delivered(first.ID(), Program)
			w.show(awhile, alarms...)
			var later Ledger
			for n := range uint64(maxMessages) {
				later.Messages = append(later.Messages, Message{Version: first.Version + 1 + n, State: Resolved, Pending: Mail})
			}
			if isMerged {
				w.ledger.Merge(&later)
			} else {
				w.ledger.Messages = append(w.ledger.Messages, later.Messages...)
			}
			w.show(time.Minute, alarms...)
			if again := w.sent("firing warning fault")[0]; again.Pending != Mail || again.Text != first.Text {
				t.Errorf("the second message is %+v", again)
			}
		}
	}
}

// BenchmarkStep has an alarm for each of 1,000 instances on each of 50 nodes.
func BenchmarkStep(b *testing.B) {
	var s status.Status
	for n := range 50_000 {
		s.Alarms = append(s.Alarms, warning(status.OfRefusal, "", fmt.Sprint("VI_", n%1000)))
	}
	var tracker Tracker
	var ledger Ledger
	for b.Loop() {
		s.AsOf = s.AsOf.Add(maxBusyPoll)
		tracker.Step(&ledger, &Input{Observe(&s, MailFilter{}), s.AsOf, "lb1", Program})
	}
}

func TestReturnOfAStoppedNodeIsNoIncident(t *testing.T) {
	w := newWorld(t)
	w.setLB2(status.MemberLeft)
	w.show(awhile, down.Because(status.CauseDaemonStopped))
	w.setLB2(status.MemberAlive)
	w.show(FastPoll, down.Because(status.CauseDaemonStalled))
	w.show(time.Hour)
	w.sent()
}

func TestChangingCausePostponesAnIncidentOnlyOnce(t *testing.T) {
	w := newWorld(t)
	for poll := range int(Settle/FastPoll) + 3 {
		w.show(FastPoll, down.Because([]status.Cause{status.CauseHostSilent, status.CauseDaemonStalled}[poll%2]))
	}
	if len(w.messages) != 1 {
		t.Errorf("got %+v, want one message", w.messages)
	}
}

func TestOwnIsolationIsNoFlappingOfAPeer(t *testing.T) {
	w := newWorld(t)
	lost, unknown := down, outage
	lost.Reason, unknown.Reason = reasoncode.NodeDown, reasoncode.NoHolder
	for range flapIncidents - 1 {
		w.setLB2(status.MemberDead)
		w.show(awhile, lost, unknown)
		w.setLB2(status.MemberAlive)
		w.show(awhile)
	}
	w.setLB2(status.MemberDead)
	w.show(awhile, lost)
	if e := w.ledger.Entries[keyOf(&lost)]; !e.IsOpen || e.Flaps {
		t.Errorf("the first failure of lb2 is recorded as %+v", e)
	}
}
