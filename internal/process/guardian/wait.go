package guardian

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// exitTime is how long a child may take from closing its control socket to being reaped.
const exitTime = 500 * time.Millisecond

// wait returns how the child has ended. The kernel does not report the end of a process while
// one of its threads is blocked on a hung file system, for example in closing the log file.
// Such a process runs no code any more, so it counts as ended once its main thread has exited.
func (l *launched) wait(disconnected <-chan struct{}) error {
	var err error
	reaped := make(chan struct{})
	go func() {
		defer close(reaped)
		err = l.cmd.Wait()
	}()
	select {
	case <-reaped:
	case <-disconnected:
	}
	for !fsguard.Wait(reaped, exitTime) {
		status, exited := zombieStatus(l.cmd.Process.Pid)
		switch {
		case !exited:
		case status.Signaled():
			return errors.New("signal: " + status.Signal().String())
		case status.ExitStatus() != 0:
			return fmt.Errorf("exit status %d", status.ExitStatus())
		default:
			return nil
		}
	}
	return err
}

// zombieStatus returns the wait status of a process whose main thread has exited.
func zombieStatus(pid int) (status syscall.WaitStatus, exited bool) {
	const state, exitCode = 3, 52 // field numbers in proc_pid_stat(5)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= exitCode-state || string(fields[0]) != "Z" {
		return 0, false
	}
	code, err := strconv.ParseUint(string(fields[exitCode-state]), 10, 32)
	return syscall.WaitStatus(code), err == nil
}
