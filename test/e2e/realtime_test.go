package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const realtimeConf = `
global_defs {
    vrrp_rt_priority 40
    vrrp_rlimit_rttime 20000000
    vrrp_no_swap
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    priority 255
    virtual_ipaddress {
        10.0.0.100/24
    }
}
`

// Every thread of the vrrp process runs under SCHED_RR, and no other process does. Memory is
// locked as it is touched, not as it is reserved.
func TestRealTimePriorityOfEveryThread(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.0.0.1/24")
	w.says(w.keepmesh(h, realtimeConf), "Startup complete")
	w.holds("10.0.0.100", "n1")
	policies := func(pidFile string) []string {
		res := w.run(h, "sh", "-c", fmt.Sprintf(
			`for t in /proc/$(cat %s)/task/*; do cut -d ' ' -f 40,41 $t/stat; done`, pidFile))
		return strings.Split(strings.TrimSpace(res.Stdout), "\n")
	}
	for _, p := range policies("/run/keepalived/vrrp.pid") {
		if p != "40 2" {
			t.Errorf("a thread of the vrrp process has priority and policy %q, want 40 under SCHED_RR (2)", p)
		}
	}
	for _, p := range append(policies("/run/keepalived/checkers.pid"), policies("/run/keepalived/keepalived.pid")...) {
		if p != "0 0" {
			t.Errorf("a thread of another process has priority and policy %q", p)
		}
	}
	limits := w.run(h, "sh", "-c", "cat /proc/$(cat /run/keepalived/vrrp.pid)/limits /proc/$(cat /run/keepalived/vrrp.pid)/smaps | grep -E 'realtime timeout|VmFlags: .* lo( |$)' | sort | uniq -c")
	if !strings.Contains(limits.Stdout, "20000000") || !strings.Contains(limits.Stdout, " lo") {
		t.Errorf("the run-time limit or locked memory is missing:\n%s", limits.Stdout)
	}
}

// With one CPU the garbage collector's threads wait for each other, and a real-time thread starves
// everything else meanwhile. The process itself logs when it has used too much CPU.
func TestOneProcessorIsLeftToOthers(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	conf := func(text string, more int) string {
		return fmt.Sprintf("global_defs {\n    vrrp_cpu_affinity 0\n}\n%s%s", text, alertInstance(1+more, ""))
	}
	f := newFleet(t, fleetOptions{conf: func(_ int, text string) string { return conf(text, 0) }})
	m := f.node(1)
	f.start(m)
	f.holds(fleetVIP, "n1")
	for n := range 3 {
		f.reload(m.Host, m.proc, conf(f.vrrpConf(1), n%2+1))
		f.holds(fmt.Sprintf("10.9.0.10%d", n%2+2), "n1")
	}
	f.pass(time.Second)
	if out := m.proc.Output(); strings.Contains(out, "quarter of a processor") {
		t.Errorf("the vrrp process has monopolised the CPU:\n%s", out)
	}
}
