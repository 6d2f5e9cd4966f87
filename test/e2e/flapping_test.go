package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A tracker moves the address away and back again and again. Every node's status names it.
func TestFlappingAddressRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: adviceConf})
	f.track("0", 1, 2, 3)
	f.startAll()
	flaps := func(a status.Alarm) bool { return a.Kind == status.OfFlapping }
	heldBy := func(name string) status.Status {
		return f.cluster(f.node(3), name+" to hold VI_2", func(s *status.Status) bool {
			return slices.ContainsFunc(s.Instances, func(i status.Instance) bool { return i.Name == "VI_2" && i.Owner == name })
		})
	}
	for n := range 4 {
		if s := heldBy("n1"); slices.ContainsFunc(s.Alarms, flaps) {
			t.Fatalf("an alarm after %d failovers: %+v", n, s.Alarms)
		}
		f.track("1", 1)
		heldBy("n2")
		f.track("0", 1)
	}
	s := f.cluster(f.node(3), "the alarm", func(s *status.Status) bool { return slices.ContainsFunc(s.Alarms, flaps) })
	if a := s.Alarms[slices.IndexFunc(s.Alarms, flaps)]; !strings.Contains(a.Text, "VI_2 is flapping") || !strings.Contains(a.Text, "maker") {
		t.Errorf("the alarm is %+v", a)
	}
	t.Log(s.Alarms)
}
