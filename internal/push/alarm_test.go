package push

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// A node that cannot run the cluster's version raises the alarm again after a restart, although it
// has long since processed that log entry.
func TestARefusedVersionIsAnAlarmAfterARestart(t *testing.T) {
	disk := configstore.In(t.TempDir())
	started := func(runs uint64) (*Pusher, *node) {
		n := &node{w: new(world), name: "lb1", text: Text{Mark: versions.Mark{Version: runs}}, alarms: map[string]status.Alarm{}}
		return &Pusher{host: n, set: Settings{Name: "lb1"}, disk: disk}, n
	}
	agree := func(kept, revision uint64) {
		t.Helper()
		if err := disk.Update(func(j *configstore.Journal) error {
			j.Agree(versions.Agreed{Cluster: "edge", Revision: revision, Kept: kept}, time.Now())
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	agree(3, 10)
	agree(4, 11)
	if err := disk.Update(func(j *configstore.Journal) error { j.Refuse(4, 3, "eth7 is not there"); return nil }); err != nil {
		t.Fatal(err)
	}
	c, n := started(3)
	c.alarm(&versions.Head{Kept: 4}, nil)
	if text := n.alarmed("config wrong"); len(n.alarms) != 1 || !strings.Contains(text, "cannot run version 4") || !strings.Contains(text, "eth7 is not there") {
		t.Errorf("after a restart the alarms are %+v", n.alarms)
	}
	agree(5, 12)
	c, n = started(5)
	c.alarm(&versions.Head{Kept: 5}, nil)
	if len(n.alarms) != 0 {
		t.Errorf("with the next version the alarms are %+v", n.alarms)
	}
}
