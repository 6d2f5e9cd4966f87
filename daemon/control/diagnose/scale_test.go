package diagnose

import (
	"fmt"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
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
