package launch

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// A daemon waits for its predecessor to exit, but not for a later process with the same pid.
func TestDaemonWaitsForItsPredecessorToExit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "after")
	silent := func(string) {}
	if !turn(file, nil, func(pid string) { t.Errorf("waits for %s although there is no predecessor", pid) }) {
		t.Fatal("no turn without another daemon")
	}

	before := exec.Command("sleep", "600")
	if err := before.Start(); err != nil {
		t.Fatal(err)
	}
	defer before.Process.Kill()
	pid := strconv.Itoa(before.Process.Pid)
	if err := startAfter(file, pid); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	close(stop)
	if turn(file, stop, silent) {
		t.Fatal("it does not wait")
	}

	if err := startAfter(file, ""); err != nil || !turn(file, nil, func(pid string) { t.Errorf("waits for %s, which was cancelled", pid) }) {
		t.Fatal(err)
	}
	if err := startAfter(file, pid); err != nil {
		t.Fatal(err)
	}

	waits, done := make(chan string, 1), make(chan bool, 1)
	go func() { done <- turn(file, nil, func(pid string) { waits <- pid }) }()
	if got := <-waits; got != pid {
		t.Errorf("waits for %q, want %s", got, pid)
	}
	if err := before.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	select { // the process has not been reaped, so it is a zombie
	case ok := <-done:
		if !ok || precursor(file) != "" {
			t.Errorf("turn %t, and the predecessor is still %q", ok, precursor(file))
		}
	case <-time.After(time.Minute):
		t.Fatal("it waits for a process that has exited")
	}
	if err := startAfter(file, pid); err == nil {
		t.Error("a daemon may wait for a process that has exited")
	}
	_ = before.Wait()
}
