package diagnose

import (
	"fmt"
	"io"
	"runtime"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// manyInstances returns a node outside a cluster whose instances are all in one state.
func manyInstances(count int, state string) Input {
	in := Input{Self: node("lb2", "bb", true), Now: now}
	for n := range count {
		lan := n / 250
		i := inst(state, 100, fmt.Sprintf("10.%d.0.2", lan))
		i.Name, i.VRID = fmt.Sprint("VI_", n), n%250+1
		i.Interface, i.VIPs = fmt.Sprint("eth", lan), []string{fmt.Sprintf("10.%d.1.%d/16", lan, n%250+1)}
		if state == "BACKUP" {
			i.Master = fmt.Sprintf("10.%d.0.1", lan)
			i.Heard = []ipc.Heard{{Source: i.Master, Wire: ipc.WireLAN, Priority: 150, AgeMS: 400}}
		}
		in.Self.Instances = append(in.Self.Instances, i)
	}
	return in
}

// The alarms are polled, so a large backup must not pay for each pair of its instances.
func TestStatusOfABackupTakesLinearWork(t *testing.T) {
	allocations := func(count int) float64 {
		in := manyInstances(count, "BACKUP")
		return testing.AllocsPerRun(1, func() { Assemble(in) })
	}
	if few, many := allocations(100), allocations(400); many > 5*few {
		t.Errorf("got %.0f allocations for 100 instances and %.0f for 400, want about four times as many", few, many)
	}
}

// manyOnAPair returns a healthy pair on which lb1 holds so many instances. change is called for each node.
func manyOnAPair(count int, change func(n *status.Node, isHolder bool)) Input {
	in, holder := manyInstances(count, "BACKUP"), manyInstances(count, "MASTER").Self
	holder.Name, holder.UUID = "lb1", "aa"
	for n := range holder.Instances {
		i := &holder.Instances[n]
		i.Priority, i.Effective, i.Source = 150, 150, in.Self.Instances[n].Master
	}
	change(&in.Self, false)
	change(&holder, true)
	in.Others, in.Cluster = []status.Node{holder}, "edge"
	in.Quorum = status.Quorum{Have: true, Leader: "lb1", Voters: 2, Alive: 2}
	in.Members = []status.Member{{Name: "lb1", Status: "alive"}, {Name: "lb2", Status: "alive"}}
	return in
}

// balanceDead gives a node virtual servers without a live real server, each of which belongs to all instances.
func balanceDead(n *status.Node, isHolder bool, format string, count int) {
	n.Director, n.Balanced = &status.Director{}, status.Balanced{}
	var instances []string
	services := map[string]string{}
	for _, i := range n.Instances {
		instances = append(instances, i.Name)
		n.Balanced[i.Name] = services
	}
	for k := range count {
		name := fmt.Sprintf(format, k+1)
		services[name] = name
		o := status.Obstacle{Virtual: name, Instances: instances, Reason: "no server"}
		n.Director.Obstacles = append(n.Director.Obstacles, o)
		o.IsOutage = isHolder
		n.Director.Unserved = append(n.Director.Unserved, o)
	}
}

// failCheck makes one check fail for all instances of a node.
func failCheck(n *status.Node, check ipc.Check, isFault bool) {
	check.Tracker = "script:chk"
	for k := range n.Instances {
		i := &n.Instances[k]
		i.Checks, i.Terms = []ipc.Check{check}, []ipc.Term{{Tracker: check.Tracker, State: "down", Fault: isFault, Cause: "exit 7"}}
		if isFault {
			i.State, i.Reason, i.Master, i.Heard = "FAULT", "script:chk is down: exit 7", "", nil
		}
	}
}

func groupAll(n *status.Node) {
	n.Groups = []ipc.GroupStatus{{Name: "G"}}
	for _, i := range n.Instances {
		n.Groups[0].Members = append(n.Groups[0].Members, i.Name)
	}
}

// massFailures return a cluster whose configuration has about the given number of blocks.
var massFailures = map[string]func(size int) Input{
	"dead virtual servers": func(size int) Input {
		return manyOnAPair(1, func(n *status.Node, isHolder bool) { balanceDead(n, isHolder, "tcp 10.0.1.1:%d", size) })
	},
	"dead marks": func(size int) Input {
		return manyOnAPair(size/2, func(n *status.Node, isHolder bool) { balanceDead(n, isHolder, "fwmark %d", size/2) })
	},
	"a group in FAULT": func(size int) Input {
		return manyOnAPair(size, func(n *status.Node, _ bool) {
			groupAll(n)
			failCheck(n, ipc.Check{}, true)
		})
	},
	"a group on a replica": func(size int) Input {
		return manyOnAPair(size, func(n *status.Node, isHolder bool) {
			groupAll(n)
			if !isHolder {
				failCheck(n, ipc.Check{PrimaryOnly: true}, true)
			}
		})
	},
	"a shared check": func(size int) Input {
		return manyOnAPair(size, func(n *status.Node, _ bool) { failCheck(n, ipc.Check{}, true) })
	},
	"a shared check with a weight": func(size int) Input {
		return manyOnAPair(size, func(n *status.Node, _ bool) { failCheck(n, ipc.Check{Weight: -60}, false) })
	},
}

// Bytes are compared, because a copied list is one allocation whatever its length.
func TestStatusOfAMassFailureTakesLinearWork(t *testing.T) {
	for name, build := range massFailures {
		allocated := func(size int) uint64 {
			in := build(size)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s := Assemble(in)
			s.Write(io.Discard)
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		limit := uint64(6)
		if name == "dead marks" {
			limit = 18 // the reports list each instance for each mark, so they grow sixteenfold
		}
		if few, many := allocated(100), allocated(400); many > limit*few {
			t.Errorf("%s: got %d bytes for 100 blocks and %d for 400, want at most %d times as many", name, few, many, limit)
		}
	}
}

func BenchmarkMassFailure(b *testing.B) {
	for name, build := range massFailures {
		for _, size := range []int{400, 1600} {
			b.Run(fmt.Sprint(name, "/", size), func(b *testing.B) {
				in := build(size)
				b.ReportAllocs()
				for b.Loop() {
					s := Assemble(in)
					s.Write(io.Discard)
				}
			})
		}
	}
}

func BenchmarkAssemble(b *testing.B) {
	for _, state := range []string{"MASTER", "BACKUP"} {
		b.Run(state, func(b *testing.B) {
			in := manyInstances(1000, state)
			for b.Loop() {
				Assemble(in)
			}
		})
	}
}
