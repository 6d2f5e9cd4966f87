package guardian

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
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
	synctest.Test(t, func(t *testing.T) {
		told := make(chan struct{})
		close(told)
		g, began := &Guardian{told: told}, time.Now()
		silent := &child{role: "vrrp", cmd: &exec.Cmd{Process: &os.Process{}}}
		_, err := g.await(silent, func(*ipc.Message) bool { return false })
		if waited := time.Since(began); err == nil || waited > 0 {
			t.Errorf("await returned %v after %v, want an error at once", err, waited)
		}
	})
}
