package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// With a mesh, the vrrp process runs at real-time priority so that a busy machine cannot delay it.
// The other processes, and therefore all scripts, have normal scheduling.
func TestOnlyTheVRRPProcessIsRealTimeByDefault(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	f := newFleet(t, fleetOptions{})
	n1 := f.node(1)
	f.start(n1)
	policies := func(pid int) string {
		return f.run(n1.Host, "sh", "-c", fmt.Sprintf("cut -d ' ' -f 41 /proc/%d/task/*/stat | sort -u | xargs", pid)).Stdout
	}
	f.eventually("every thread of the vrrp process to be under SCHED_RR (2)", func() bool {
		return policies(f.pid(n1, pidVRRP)) == "2\n"
	}, func() string { return policies(f.pid(n1, pidVRRP)) })
	if got := policies(f.pid(n1, pidMesh)); got != "0\n" {
		t.Errorf("the control process has the policies %s", got)
	}
}

// Other nodes report a node's stall, even after that node has restarted.
func TestStallIsRemembered(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	n1 := f.node(1)
	vrrp := f.pid(n1, pidVRRP)
	if err := n1.Freeze(deadline(t, waitTimeout), vrrp); err != nil {
		t.Fatal(err)
	}
	f.pass(2 * time.Second)
	if err := n1.Thaw(deadline(t, waitTimeout), vrrp); err != nil {
		t.Fatal(err)
	}
	thawed := time.Now()
	reported := func(when string) {
		t.Helper()
		var last string
		f.eventually("n2 to report n1's stall "+when, func() bool {
			s, err := f.ask(f.node(2))
			last = fmt.Sprint(s.Standstills, err)
			for _, x := range s.Standstills {
				if x.Node == "n1" && x.At.Before(thawed) {
					return true
				}
			}
			return false
		}, func() string { return last })
	}
	reported("at once")
	if _, text := f.cli(f.node(2), "explain", "VI_1"); !strings.Contains(text, "n1 stalled or was cut off for at least ") {
		t.Errorf("explain prints\n%s", text)
	} else {
		t.Log(text)
	}
	f.stop(n1.proc)
	f.start(n1)
	reported("after a restart")
}
