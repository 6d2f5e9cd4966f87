package diagnose

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// afterRecovery returns a cluster in which lb2 took over from lb1 a minute ago, and lb1 has recovered.
func afterRecovery() (Input, *history.Record) {
	moved := now.Add(-time.Minute)
	holder, recovered := inst("MASTER", 100, "10.0.0.2"), inst("BACKUP", 150, "10.0.0.1")
	holder.Since, holder.Reason = moved, "10.0.0.1 resigned"
	holder.Cause = ipc.Cause{Code: reasoncode.MasterResigned, Peer: recovered.SourceAddr()}
	recovered.Since = now
	in := three()
	in.Self, in.Others = node("lb2", "2", true, holder), []status.Node{node("lb1", "1", true, recovered)}
	in.Self.AsOf, in.Others[0].AsOf = now, now
	names := []string{holder.Name}
	record := &history.Record{Halves: []*history.Half{
		{Node: "lb1", At: moved, Instances: names, From: ipc.Master, To: ipc.Fault, Reason: reasoncode.TrackerFailed, Text: "script:chk is down"},
		{Node: "lb2", At: moved, Instances: names, From: ipc.Backup, To: ipc.Master, Reason: reasoncode.MasterResigned, Peer: "lb1"},
		{Node: "lb2", At: moved, Instances: []string{"gone"}, From: ipc.Master, To: ipc.Stopped, Reason: reasoncode.Removed},
	}}
	in.Moves = record.Summarize()
	return in, record
}

func TestReasonOfATakeoverOutlastsTheFaultAndTheNode(t *testing.T) {
	in, _ := afterRecovery()
	for _, in.Others = range [][]status.Node{in.Others, nil} {
		if got := Assemble(in).Instances[0].OwnerReason; got != "lb1 resigned: script:chk is down" {
			t.Errorf("with %d other nodes: got %q", len(in.Others), got)
		}
	}
}

func TestMovesAreSelected(t *testing.T) {
	in, record := afterRecovery()
	s := Assemble(in)
	for what, want := range map[string]int{"": 2, s.Instances[0].Name: 1, s.Instances[0].VIPs[0]: 1, "gone": 1, "unknown": 0} {
		if got, isKnown := Moves(&s, record, what, time.Time{}, time.Time{}); len(got.Moves) != want || isKnown != (want > 0) {
			t.Errorf("%q: got %+v, known: %v", what, got, isKnown)
		}
	}
	if got, _ := Moves(&s, record, "", now.Add(-time.Second), time.Time{}); len(got.Moves) > 0 {
		t.Errorf("since a second ago: got %+v", got)
	}
}

func TestMovesOfAnAddressOutlastARename(t *testing.T) {
	in, record := afterRecovery()
	s := Assemble(in)
	name := s.Instances[0].Name
	record.Halves[0].Instances, record.Halves[1].Instances = []string{"old"}, []string{"old"}
	record.Halves = append(record.Halves,
		&history.Half{Node: "lb2", At: now, Instances: []string{"old"}, From: ipc.Master, To: ipc.Deleted, Reason: reasoncode.ReplacedOnReload, NewName: name},
		&history.Half{Node: "lb2", At: now, Instances: []string{name}, From: ipc.Init, To: ipc.Master, Reason: reasoncode.ReplacedOnReload})
	for _, what := range []string{s.Instances[0].VIPs[0], "old"} {
		if got, _ := Moves(&s, record, what, time.Time{}, time.Time{}); len(got.Moves) != 1 || got.Moves[0].To != "lb2" {
			t.Errorf("%s: got %+v", what, got)
		}
	}
}

// lb1 holds no longer, but its release has not been copied yet.
func TestOnlyAnUnreachableHolderIsListedAsLost(t *testing.T) {
	for name, c := range map[string]struct{ isLive, isLate, wantsLost bool }{
		"reachable":     {isLive: true},
		"slow to reply": {isLate: true},
		"unreachable":   {wantsLost: true},
	} {
		s := status.Status{Node: "lb2", AsOf: now}
		i := &status.Instance{Held: status.ByNobody, Peers: []status.Peer{{Node: "lb1", Live: c.isLive, Late: c.isLate}}}
		holding := history.Holding{Takeover: &history.Half{Node: "lb1"}}
		holding.Node = "lb1"
		got := withLostHolder(nil, []history.Holding{holding}, &s, i)
		if isLost := len(got) == 1 && got[0].Reason == reasoncode.HolderUnreachable; isLost != c.wantsLost {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestFlappingIsOneAlarmOfTheCluster(t *testing.T) {
	in, _ := afterRecovery()
	in.Self.Alarms = []status.Alarm{status.NewAlarm(status.OfFlapping, "VI_1 is flapping (exit 1)")}
	in.Others[0].Alarms = []status.Alarm{status.NewAlarm(status.OfFlapping, "VI_1 is flapping (exit 2)")}
	var got []string
	for _, a := range Assemble(in).Alarms {
		if a.Kind == status.OfFlapping {
			got = append(got, a.Node+a.Text)
		}
	}
	if len(got) != 1 || got[0] != in.Self.Alarms[0].Text {
		t.Errorf("got %q", got)
	}
}

// lb1 took over while lb2 was cut off, and lb2 never stopped holding.
// lb1's release has not been copied yet.
func TestSlowReplyDoesNotEraseAHolding(t *testing.T) {
	in, record := afterRecovery()
	in.Self.Instances[0].Since = now.Add(-time.Hour)
	in.Others[0].Live, in.Others[0].Late = false, true
	s := Assemble(in)
	names := []string{s.Instances[0].Name}
	record.Halves = []*history.Half{
		{Node: "lb1", At: now.Add(-time.Minute), Instances: names, From: ipc.Backup, To: ipc.Master, Reason: reasoncode.HolderUnreachable, Peer: "lb2"},
	}
	if got, _ := Moves(&s, record, "", time.Time{}, time.Time{}); len(got.Moves) != 1 {
		t.Errorf("while lb1 is only slow: got %+v", got.Moves)
	}
	in.Others[0].Late = false
	s = Assemble(in)
	if got, _ := Moves(&s, record, "", time.Time{}, time.Time{}); len(got.Moves) != 2 {
		t.Errorf("after lb1 has vanished: got %+v", got.Moves)
	}
}
