package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// checksFloor compares the CPU time of a health check with that of the minimal program.
func checksFloor(ctx context.Context, b *bench, s setup) {
	b.checkedBy(ctx, s, keepalived, keepmesh, minimal)
}

// idleFloor compares the CPU time of idle nodes with that of the minimal program. It also shows the
// share of the control process, whose only work is to check the gate once a second.
func idleFloor(ctx context.Context, b *bench, s setup) {
	b.side(ctx, []string{keepalived, keepmesh, minimal}, s, []int{150, 100, 50}, func(all []*system) {
		var list []*subject
		for _, y := range all {
			if y.name == minimal {
				y.startMinimal(ctx)
			} else {
				y.settled(ctx)
			}
			for k, role := range []string{"master", "backup"} {
				pids := y.nodes[k].pids()
				list = append(list, &subject{system: y, role: role, pids: pids})
				if y.name == keepmesh {
					list = append(list, &subject{system: y, role: role + "'s control process", pids: slices.DeleteFunc(slices.Clone(pids), isNotControl)})
				}
			}
		}
		sleep(ctx, startupWork)
		panes(ctx, list, b.times(2, 6, 12))
	})
}

func isNotControl(pid int) bool {
	command := must(os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)))
	return !bytes.HasSuffix(command, []byte("\x00cluster\x00"))
}

// startupWork is how long a new daemon takes to become idle. Its control process frees memory after
// 20 s.
const startupWork = 22 * time.Second

// startMinimal runs the minimal program on all nodes, with the first as master, and waits for their
// watchdogs.
func (y *system) startMinimal(ctx context.Context) {
	for k, n := range y.nodes {
		n.proc = minimalJob{Interval: y.setup.interval, Master: k == 0}.start(n.host)
		n.started = append(n.started, n.proc)
		until(ctx, 10*time.Millisecond, func() (bool, string) { return len(n.pids()) == 2, "no watchdog: " + n.proc.Output() })
	}
}
