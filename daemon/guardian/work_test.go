package guardian

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestAStoppedProcessDoesNoWork(t *testing.T) {
	cmd := exec.Command("sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	for before := work(cmd.Process.Pid); work(cmd.Process.Pid) == before; {
		time.Sleep(time.Millisecond)
	}
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("it is not stopped: %v, %v", status, err)
	}
	before := work(cmd.Process.Pid)
	time.Sleep(50 * time.Millisecond)
	if after := work(cmd.Process.Pid); after != before || before == 0 {
		t.Errorf("the stopped process's CPU time went from %d ns to %d", before, after)
	}
}

// The service manager gives the daemon only seconds to exit, which a reload must not use up.
func TestShutdownDoesNotWaitForReplies(t *testing.T) {
	cmd := exec.Command("sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	told := make(chan struct{})
	close(told)
	done := make(chan error, 1)
	go func() {
		g := &Guardian{told: told}
		_, err := g.await(&child{role: "vrrp", cmd: cmd}, func(*ipc.Message) bool { return false })
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil {
			t.Error("await succeeded although the process never replied")
		}
	case <-time.After(prepareTime / 2):
		t.Error("await still waits for the process")
	}
}
