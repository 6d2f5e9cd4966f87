package operator

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/vrrp"
)

func trackersOf(list []status.Regression) string {
	return strings.Join(xslices.Map(list, func(r status.Regression) string { return r.Tracker }), " ")
}

func TestBaselineLastsUntilTheNextMaintenance(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		s := newScenario(w, webCheck, diskCheck)
		lb2 := w.node("lb2")
		maintain := func(isOn bool) {
			if _, err := lb2.maintenance(client.Maintenance{On: isOn}); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(when, want string) {
			snap, _ := lb2.last()
			if got := trackersOf(lb2.op.Regressions(&status.Node{Instances: snap.Instances})); got != want {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		s.setFailing(0b10, lb2)
		expect("before any maintenance", "")
		maintain(true)
		s.setFailing(0b11, lb2)
		maintain(true)
		maintain(false)
		lb2.op.Close()
		lb2.start()
		expect("after an updated maintenance and a restart", "script:web")
		if _, err := lb2.maintenance(client.Maintenance{On: true, KeepRegressions: true}); err != nil {
			t.Fatal(err)
		}
		maintain(false)
		expect("after a maintenance that keeps them", "script:web")
		maintain(true)
		expect("in the next maintenance", "")
	})
}

func TestRegressions(t *testing.T) {
	passes := func(id vrrp.TrackerID) vrrp.Contribution { return vrrp.Contribution{ID: id, State: vrrp.Up} }
	fails := func(id vrrp.TrackerID) vrrp.Contribution {
		return vrrp.Contribution{ID: id, State: vrrp.Down, Fault: true}
	}
	reversed := func(state vrrp.TrackerState) vrrp.Contribution {
		return vrrp.Contribution{ID: "script:a", State: state, Reverse: true, Fault: state == vrrp.Up}
	}
	type checks = []vrrp.Contribution
	instances := func(list checks) (all []ipc.InstanceStatus) {
		for _, c := range list {
			var i ipc.InstanceStatus
			i.SetTrackers(checks{c})
			i.Checks[0].PrimaryOnly = c.ID == "script:writer"
			all = append(all, i)
		}
		return all
	}
	primary, replica := checks{passes("script:writer"), fails("script:reader")}, checks{fails("script:writer"), passes("script:reader")}
	cluster := &status.Status{
		Checks:    []status.CheckResult{{Node: "db1", MayFail: true, State: status.HealthUp}},
		Instances: []status.Instance{{Peers: []status.Peer{{Node: "db1", Terms: instances(primary)[1].Terms}}}},
	}
	for _, c := range []struct {
		name          string
		before, after checks
		want          string
	}{
		{"a failure", checks{passes("script:a")}, checks{fails("script:a")}, "script:a"},
		{"no result yet", checks{passes("process:a")}, checks{{ID: "process:a", State: vrrp.Unknown}}, "process:a"},
		{"a file", checks{passes("file:a")}, checks{{ID: "file:a", State: vrrp.Up, Value: true, Amount: -5}}, "file:a"},
		{"a removed check", checks{passes("script:a")}, nil, ""},
		{"reverse passes", checks{reversed(vrrp.Down)}, checks{reversed(vrrp.Down)}, ""},
		{"reverse fails", checks{reversed(vrrp.Down)}, checks{reversed(vrrp.Up)}, "script:a"},
		{"one check for both roles", checks{passes("script:a"), reversed(vrrp.Up)}, checks{fails("script:a"), reversed(vrrp.Down)}, ""},
		{"a demotion", primary, replica, ""},
		{"a promotion", replica, primary, ""},
		{"a broken replica", replica, checks{fails("script:writer"), fails("script:reader")}, "script:reader"},
		{"a promotion and a failure", append(checks{passes("script:a")}, replica...), append(checks{fails("script:a")}, primary...), "script:a"},
	} {
		if got := trackersOf(newBaseline(instances(c.before), cluster).regressions("db2", instances(c.after))); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSlowVRRPProcessIsATimeout(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb2 := w.node("lb2")
		w.change(func() { lb2.hung = true })
		_, err := lb2.maintenance(client.Maintenance{On: true, Force: true})
		if reply, ok := errors.AsType[*host.Error](err); !ok || reply.Code != http.StatusGatewayTimeout {
			t.Errorf("got %#v", err)
		}
	})
}
