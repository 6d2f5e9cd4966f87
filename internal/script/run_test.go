package script

import (
	"fmt"
	"os/exec"
	"testing"
	"time"
)

// After a stall of the daemon, the timer can fire before the exit is noticed.
func TestScriptThatExitedDuringAStallKeepsItsResult(t *testing.T) {
	e := newExecutor(t, nil)
	for _, timeout := range []time.Duration{time.Second, 0} {
		for _, code := range []int{0, 3} {
			cmd := exec.Command("/bin/sh", "-c", fmt.Sprint("exit ", code))
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			p := process{pid: cmd.Process.Pid}
			p.awaitExit()
			r := &Run{exec: e, pid: p.pid, timeout: timeout}
			expire(r)
			if got, _ := r.reap(p); got != (Result{Code: code}) {
				t.Errorf("with a timeout of %v: got %q, want exit %d", timeout, got, code)
			}
		}
	}
}
