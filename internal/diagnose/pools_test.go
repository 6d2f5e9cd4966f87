package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// poolStatus assembles three nodes with six units, of which lb1 and lb2 hold three each. change
// edits the instances of lb3.
func poolStatus(change func(*ipc.InstanceStatus)) status.Status {
	now := time.Now()
	var nodes []status.Node
	for n := range 3 {
		node := status.Node{Name: fmt.Sprint("lb", n+1), Live: true, AsOf: now, Clock: now}
		for k := range 6 {
			name := fmt.Sprint("web_", k)
			i := ipc.InstanceStatus{
				Name: name, Family: 4, VRID: k + 1, Interface: "eth0", State: "BACKUP", Priority: 150 + n, Effective: 150 + n, Since: now.Add(-time.Hour),
				Source: fmt.Sprint("10.0.0.", n+1), VIPs: []string{fmt.Sprintf("10.0.0.%d/24", 100+k)}, AdvertMS: 1000, DownMS: 3400,
				Pool: &ipc.Pool{Name: "web", Unit: name, Weight: 1},
			}
			if k%2 == n {
				i.State, i.Effective, i.Pool.Heir = "MASTER", 240, "lb3"
			}
			if n == 2 {
				change(&i)
			}
			node.Instances = append(node.Instances, i)
		}
		nodes = append(nodes, node)
	}
	return Assemble(Input{Self: nodes[0], Others: nodes[1:], Cluster: "edge", Now: now})
}

func TestShareWaitsForTheStartupDelay(t *testing.T) {
	n := status.Node{Name: "lb3", Live: true, StartupDelayMS: 9000, Instances: []ipc.InstanceStatus{{State: "BACKUP", Pool: &ipc.Pool{Name: "web"}}}}
	if got := awaitsShare(&n, "web"); !strings.Contains(got, "startup delay") {
		t.Error(got)
	}
}

func TestNopreemptStillAppliesAfterAPush(t *testing.T) {
	n := status.Node{Name: "lb3", Config: status.Config{Trial: true}, Instances: []ipc.InstanceStatus{{State: "BACKUP", Pool: &ipc.Pool{Name: "web", Manual: true}}}}
	if got := awaitsShare(&n, "web"); !strings.Contains(got, "nopreempt") {
		t.Error(got)
	}
}

func TestEqualPrioritiesRaiseNoAlarm(t *testing.T) {
	s := poolStatus(func(i *ipc.InstanceStatus) { i.Priority, i.Pool = 150, nil })
	if text := strings.Join(s.Warnings, "\n"); strings.Contains(text, "same priority") {
		t.Error(text)
	}
}

func TestSyncGroupOfAPoolHasALineOnlyInTrouble(t *testing.T) {
	s := poolStatus(func(*ipc.InstanceStatus) {})
	s.Groups = []status.Group{
		{Name: "web_0", Instances: []string{"web_0"}, Holder: "lb1"},
		{Name: "web_1", Instances: []string{"web_1"}, Holder: "lb2", Differs: []status.GroupDifference{{Node: "lb3", What: "has the instances but no such group"}}},
		{Name: "web_2", Instances: []string{"web_2"}},
		{Name: "fixed", Instances: []string{"db"}, Holder: "lb1"},
	}
	var out strings.Builder
	s.Write(&out)
	for name, want := range map[string]bool{"web_0": false, "web_1": true, "web_2": true, "fixed": true} {
		if strings.Contains(out.String(), "Sync group "+name) != want {
			t.Errorf("the line of %s is wanted: %t\n%s", name, want, &out)
		}
	}
}

func TestHintNamesTheInstancesOfAPoolOrGroup(t *testing.T) {
	s := poolStatus(func(*ipc.InstanceStatus) {})
	s.Groups = []status.Group{{Name: "pair", Instances: []string{"web_0", "web_1"}}}
	for name, want := range map[string]string{"web": "is a pool, so name one of its instances, such as web_0", "pair": "its instances: web_0, web_1"} {
		if got := s.Unknown(name); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestPoolIsOneLine(t *testing.T) {
	for _, c := range []struct {
		name         string
		change       func(*ipc.InstanceStatus)
		moves        int
		want, absent string
	}{
		{"delay", func(i *ipc.InstanceStatus) { i.Pool.WaitMS = 21000 }, 2, "lb3 gets its share in 21", "web_1"},
		{"nopreempt", func(i *ipc.InstanceStatus) { i.Pool.Manual = true }, 2, "keepmesh rebalance", "web_1"},
		{"weight 0", func(i *ipc.InstanceStatus) { i.Pool.Weight = 0 }, 0, "lb1 3, lb2 3, lb3 0", "share"},
		{"one fault", func(i *ipc.InstanceStatus) {
			if i.Name == "web_2" {
				i.State = "FAULT"
			}
		}, 2, "10.0.0.102/24", "web_1"},
	} {
		s := poolStatus(c.change)
		var out strings.Builder
		s.Write(&out)
		text := strings.Join(strings.Fields(out.String()), " ")
		if s.Pools[0].Moves != c.moves || !strings.Contains(text, c.want) || strings.Contains(text, c.absent) {
			t.Errorf("%s: %d moves, want %d, with %q and without %q:\n%s", c.name, s.Pools[0].Moves, c.moves, c.want, c.absent, &out)
		}
	}
}
