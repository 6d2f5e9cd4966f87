package realtime

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestKillAfterEndsAProcessWhoseRuntimeIsBlocked(t *testing.T) {
	if os.Getenv("KILL_AFTER_CHILD") != "" {
		runtime.GOMAXPROCS(1)
		if err := KillAfter(50 * time.Millisecond); err != nil {
			t.Fatal(err)
		}
		for left := (unix.Timespec{Sec: 120}); ; {
			if _, _, errno := unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&left)), uintptr(unsafe.Pointer(&left)), 0); errno != unix.EINTR {
				return
			}
		}
	}
	cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "KILL_AFTER_CHILD=1")
	out, _ := cmd.CombinedOutput()
	if status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGKILL {
		t.Errorf("the process ended with %v: %s", cmd.ProcessState, out)
	}
}
