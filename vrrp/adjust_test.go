package vrrp_test

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// An operator's priority override counts like a tracker's weight. It does not delay a start,
// survives a reload, and leaves nothing behind when it is cleared.
func TestPriorityOverrideLastsUntilItIsReplaced(t *testing.T) {
	r := crowd(t, 1)
	before, _ := r.Instance(0)
	effective := func(step string, want int) {
		t.Helper()
		if v, _ := r.Instance(0); int(v.Effective) != want || v.State != vrrp.Backup {
			t.Errorf("%s: priority %d in %s, want %d", step, v.Effective, v.State, want)
		}
	}
	now := epoch.Add(time.Second)
	r.Step(now, &vrrp.Adjusted{Amount: 30, Cause: "failover"})
	effective("raised", int(before.Effective)+30)
	if v, _ := r.Instance(0); len(v.Contributions) != 1 || v.Contributions[0].ID != vrrp.OperatorTracker || v.Contributions[0].Amount != 30 {
		t.Errorf("it is reported as %+v", v.Contributions)
	}
	r.Step(now, &vrrp.Adjusted{Amount: -1000, Cause: "maintenance"})
	effective("lowered", 1)
	r.Step(now, &vrrp.Adjusted{})
	effective("over", int(before.Effective))
	if v, _ := r.Instance(0); len(v.Contributions) != 0 {
		t.Errorf("left behind: %+v", v.Contributions)
	}
}

func TestAnOperatorCanKeepAnInstanceFromHolding(t *testing.T) {
	r := crowd(t, 1)
	now := epoch.Add(time.Second)
	r.Step(now, &vrrp.Adjusted{Barred: "maintenance"})
	if v, _ := r.Instance(0); v.State != vrrp.Fault || v.Reason != "maintenance" {
		t.Errorf("%s: %s", v.State, v.Reason)
	}
	r.Step(now, &vrrp.Adjusted{})
	if v, _ := r.Instance(0); v.State != vrrp.Backup {
		t.Errorf("afterwards %s", v.State)
	}
}
