package cluster

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

func TestOlderMembersRaiseOneAlarmAndBlockARotation(t *testing.T) {
	members := []mesh.Node{
		{Name: "lb1", Status: mesh.Alive, Capability: capability.Current},
		{Name: "lb2", Status: mesh.Alive, Capability: capability.Oldest},
		{Name: "lb3", Status: mesh.Dead, Unheard: true},
		{Name: "lb4", Status: mesh.Left, Capability: capability.Oldest - 1},
	}
	if alarms := releaseAlarms(members); len(alarms) > 0 {
		t.Errorf("got %+v without a running older member", alarms)
	}
	members = append(members,
		mesh.Node{Name: "lb5", Status: mesh.Alive, Capability: capability.Oldest - 1},
		mesh.Node{Name: "lb6", Status: mesh.Suspect},
	)
	alarms := releaseAlarms(members)
	if len(alarms) != 1 || alarms[0].Cause != status.CauseOlderRelease || !strings.Contains(alarms[0].Text, "runs on lb5 and lb6,") {
		t.Fatalf("got %+v, want one alarm about lb5 and lb6", alarms)
	}
	rotator := keyRotator{view: func() mesh.View { return mesh.View{Nodes: members} }}
	if _, err := rotator.rotate(t.Context(), true); err == nil || err.Error() != alarms[0].Text {
		t.Errorf("a forced rotation returns %v", err)
	}
}
