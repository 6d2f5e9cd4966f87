package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	equalTimers     = "keepalived, equal timers"
	recommendedPair = "keepmesh, recommended"
)

// withEqualTimers gives keepalived the failover time and the check rate of the recommended pair.
// Version 2.2.7 runs a script at most once a second, so five scripts make five checks a second.
func (s setup) withEqualTimers() setup {
	const script = "vrrp_script %s {\n script \"/bin/bash -c ': </dev/tcp/127.0.0.1/80'\"\n interval 1\n fall 2\n}\n"
	s.version, s.interval = 3, 70*time.Millisecond
	s.check = "global_defs {\n script_user root\n}\n"
	s.alsoTracked = []string{"chk2", "chk3", "chk4", "chk5"}
	for _, name := range s.tracked() {
		s.check += fmt.Sprintf(script, name)
	}
	return s
}

// asRecommended adds the settings of deploy/examples/two-nodes.conf.
func (s setup) asRecommended() setup {
	s.check = "vrrp_script chk {\n url tcp://127.0.0.1:80\n interval 0.2\n timeout 3\n fall 2\n}\n"
	s.lines = " failover_speed quick\n"
	s.endConnections = true
	return s
}

// idlePair measures the CPU time of idle pairs side by side, with that of their check scripts. It
// takes their memory at the end, when the heaps have been through several collections.
func idlePair(ctx context.Context, b *bench, s setup) {
	withoutHugePages(func() {
		b.side(ctx, []string{keepalived, equalTimers, recommendedPair}, s, []int{150, 100}, func(all []*system) {
			var list []*subject
			for _, y := range all {
				y.client(ctx) // the gateway
				for _, n := range y.nodes {
					defer n.serveHTTP().Close()
					y.loadOnDemand(ctx, n)
				}
				y.settled(ctx)
				y.rested(ctx)
				check(y.tape.pause()) // the sniffer would add load
				for n, role := range []string{"master", "backup"} {
					list = append(list, &subject{system: y, role: role, pids: y.nodes[n].lastingPIDs(ctx)})
				}
			}
			sleep(ctx, calm)
			for range b.times(1, 20, 80) {
				measureWithScripts(ctx, list)
			}
			for _, y := range all {
				y.noteMemory(ctx, y.rested(ctx))
			}
		})
	})
}

// measureWithScripts takes one CPU sample of each subject. Its window is long, because the kernel
// reports the time of scripts in ticks.
func measureWithScripts(ctx context.Context, list []*subject) {
	const window = 30 * time.Second
	end, from := watch(), lab.Now()
	for _, u := range list {
		u.cpuBefore = cpu(u.pids) + childrenCPU(u.pids)
	}
	sleep(ctx, window)
	span, stolen := lab.Now()-from, end()
	for _, u := range list {
		used := cpu(u.pids) + childrenCPU(u.pids) - u.cpuBefore
		u.cpu().take(stolen, 100*float64(used)/float64(span))
	}
}

// lastingPIDs returns the processes of a node without the scripts that happen to run.
func (n *node) lastingPIDs(ctx context.Context) []int {
	before := n.pids()
	sleep(ctx, time.Second)
	return slices.DeleteFunc(n.pids(), func(pid int) bool { return !slices.Contains(before, pid) })
}

// childrenCPU returns the CPU time of the children that processes have waited for.
func childrenCPU(pids []int) (sum time.Duration) {
	const (
		tick           = 10 * time.Millisecond // USER_HZ
		cutime, cstime = 13, 14                // the fields of /proc/PID/stat, counted after the name
	)
	for _, pid := range pids {
		stat := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))))
		fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
		ticks := must(strconv.Atoi(fields[cutime])) + must(strconv.Atoi(fields[cstime]))
		sum += time.Duration(ticks) * tick
	}
	return sum
}
