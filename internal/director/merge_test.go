package director

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// director returns a report with one real server, whose kernel counts the given connections.
func director(name string, isHolder bool, active uint32, check string) status.LVS {
	counted := &status.Connections{Active: active, Open: active}
	real := status.RealServer{Name: "rs", Alive: check == status.HealthUp, Connections: counted, Served: &status.Connections{}, Checks: []status.Check{{State: check}}}
	l := status.LVS{Node: name}
	if isHolder {
		l.Holds, real.Served = []string{"VI_1"}, counted
	}
	l.VirtualServers = []status.VirtualServer{{Name: "web", Instances: []string{"VI_1"}, Held: isHolder, RealServers: []status.RealServer{real}}}
	return l
}

func TestEveryNodeShowsTheHoldersTable(t *testing.T) {
	lb1, lb2, lb3 := director("lb1", true, 5, "up"), director("lb2", false, 4, "down"), director("lb3", false, 9, "up")
	lb2.VirtualServers[0].RealServers[0].Drain = &status.Drain{}
	for _, nodes := range [][]status.LVS{{lb1, lb2, lb3}, {lb2, lb3, lb1}, {{Node: "witness"}, lb3, lb2, lb1}} {
		v := mergeReports(&directorReports{Nodes: nodes, InMesh: true, Missing: []status.MissingReport{{Node: "lb4"}}}).VirtualServers[0]
		r := v.RealServers[0]
		if got := fmt.Sprintf("%v %q %v %d %v", v.Holders, v.Uncounted, r.Alive, r.Connections.Active, r.Disagree); got != `[lb1] "" true 5 [{lb2 down  }]` {
			t.Errorf("on %s: %s", nodes[0].Node, got)
		}
		if nodes[0].Node == "lb2" && (r.Checks[0].State != "down" || r.HolderChecks[0].State != "up" || fmt.Sprint(r.DrainPending) != "[lb3 lb1]") {
			t.Errorf("on lb2: %+v", r)
		}
	}
}

func TestConnectionsAreUncountedWithoutTheHolder(t *testing.T) {
	nodes := []status.LVS{director("lb2", false, 0, "up"), director("lb3", false, 4, "up")}
	for want, in := range map[string]directorReports{
		"lb1 may hold it, but it is slow": {InMesh: true, Missing: []status.MissingReport{{Node: "lb1", Reason: "it is slow"}}},
		"no reachable node holds VI_1":    {InMesh: true, Missing: []status.MissingReport{{Node: "lb1", Down: true}}},
		"":                                {},
	} {
		in.Nodes = nodes
		if v := mergeReports(&in).VirtualServers[0]; v.Uncounted != want || v.Node != "lb2" || v.RealServers[0].Connections.Open != 4 {
			t.Errorf("want %q, got %+v", want, v)
		}
	}
}

func TestTimesAreByTheQueriedNodesClock(t *testing.T) {
	own, holder := director("lb2", false, 0, "up"), director("lb1", true, 0, "up")
	own.Clock, holder.Clock = time.Unix(1000, 0), time.Unix(5000, 0)
	holder.VirtualServers[0].RealServers[0].Since = time.Unix(4990, 0)
	for range 2 { // the reports stay as they are
		if got := mergeReports(&directorReports{Nodes: []status.LVS{own, holder}}).VirtualServers[0].RealServers[0].Since; got.Unix() != 990 {
			t.Error(got.Unix())
		}
	}
}
