package api

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
)

// The summary for another node is what that node would have shown itself.
func TestSummaryForAnotherNode(t *testing.T) {
	now := time.Now()
	node := func(name, state string) status.Node {
		return status.Node{
			Name: name, UUID: name, AsOf: now, Clock: now, Live: true, RefusedAt: now, Refused: []ipc.Refusal{{Cause: "of " + name, Count: 1}},
			Instances: []ipc.InstanceStatus{{Name: "VI_1", Family: 4, VRID: 1, Interface: "eth0", State: state, Since: now.Add(-time.Minute), VIPs: []string{"10.0.0.100/24"}, AdvertMS: 1000}},
			Alarms:    []status.Alarm{{Severity: status.Warning, Kind: status.OfLog, Text: "trouble on " + name}},
		}
	}
	a, b, c := node("a", "MASTER"), node("b", "MASTER"), node("c", "BACKUP")
	// Requests assemble the status concurrently, so shared input must not be modified.
	room := append(make([]string, 0, 4), "10.0.0.100/24")
	a.Instances[0].VIPs, c.Instances[0].VIPs = room, []string{"10.0.0.100/24", "10.0.0.101/24"}
	members := []status.Member{{Name: "a", Status: "alive"}, {Name: "d", Status: "alive"}}
	in := diagnose.Input{Self: a, Others: []status.Node{b, c, {Name: "d"}}, Members: members, Now: now}
	if got := diagnose.Assemble(in); got.Members[1].Status != "suspect" || len(got.Instances[0].OtherVIPs) != 1 {
		t.Errorf("%+v", got)
	}
	if members[1].Status != "alive" || room[:2][1] != "" {
		t.Errorf("Assemble modified its shared input: %+v, %q", members, room[:2])
	}
	a, c = node("a", "MASTER"), node("c", "BACKUP")
	x := &cachedStatus{input: diagnose.Input{Self: a, Others: []status.Node{b, c}, Deaf: []string{"eth0"}, Now: now}}
	got := x.summaryFor("b")
	want := diagnose.Assemble(diagnose.Input{Self: b, Others: []status.Node{a, c}, Now: now})
	if !slices.Equal(got.Alarms, want.Alarms) || len(got.Alarms) < 5 {
		t.Errorf("alarms:\n%v\nwant\n%v", got.Alarms, want.Alarms)
	}
	if !reflect.DeepEqual(got.Conflicts(), want.Conflicts()) || len(got.Conflicts()) != 1 {
		t.Errorf("conflicts: %v, want %v", got.Conflicts(), want.Conflicts())
	}
	if x.input.Self.Name != "a" || x.input.Others[0].Name != "b" {
		t.Error("summaryFor modified the cached input")
	}
	if got := x.summaryFor("d"); got.Node != "a" {
		t.Errorf("d has not replied, and got the summary of %s", got.Node)
	}
}
