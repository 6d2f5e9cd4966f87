package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func causeBy(code reasoncode.Code, peer string) ipc.Cause {
	return ipc.Cause{Code: code, Peer: netip.MustParseAddr(peer)}
}

// mutedCause is the cause of a FAULT of an instance that no member hears.
func mutedCause(instance string) ipc.Cause {
	return ipc.Cause{Code: reasoncode.TrackerFailed, Tracker: "mute:" + instance, Detail: "members do not hear it"}
}

func TestExplainNamesNodesAndGivesEachReasonOnce(t *testing.T) {
	holder, backup := inst("MASTER", 200, "10.0.0.1"), inst("BACKUP", 100, "10.0.0.2")
	holder.Reason, backup.Reason = "priority 200 is above 100 of 10.0.0.2", "10.0.0.1 has priority 200, ours is 100"
	holder.Cause = causeBy(reasoncode.Preempted, "10.0.0.2")
	backup.Cause = causeBy(reasoncode.HigherPriority, "10.0.0.1")
	node := func(name string, i ipc.InstanceStatus) status.Node {
		return status.Node{Name: name, AsOf: now, Live: true, Instances: []ipc.InstanceStatus{i}}
	}
	lb1, lb2 := node("lb1", holder), node("lb2", backup)
	for _, in := range []Input{{Self: lb1, Others: []status.Node{lb2}, Now: now}, {Self: lb2, Others: []status.Node{lb1}, Now: now}} {
		s := Assemble(in)
		text := explainText(&s, &s.Instances[0])
		for _, want := range []string{"is above 100", "is above 100 of lb2.", "(lb1 has priority 200, ours is 100)"} {
			if count := strings.Count(text, want); count != 1 {
				t.Errorf("%s says %q %d times:\n%s", in.Self.Name, want, count, text)
			}
		}
	}
}
