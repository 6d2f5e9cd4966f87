package takeover

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file keeps a daemon running if takeover is killed, or is run twice at once.

const takeoverLock = "/run/keepmesh.lock"

// Lock waits for any other takeover. Child processes inherit the lock, so it lasts until those of
// a killed takeover have finished.
func Lock() (unlock func(), err error) {
	fd, err := unix.Open(takeoverLock, unix.O_RDWR|unix.O_CREAT, 0o600)
	if err == nil {
		err = unix.Flock(fd, unix.LOCK_EX)
	}
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", takeoverLock, err)
	}
	return func() { _ = unix.Flock(fd, unix.LOCK_UN) }, nil
}

// systemctlIfKilled starts a shell that runs systemctl if its input ends without a line. Later child
// processes inherit the pipe, so it also waits for a systemctl that is still running.
func systemctlIfKilled(args ...string) (cancel func(), err error) {
	input, pipe, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	const script = `read -r line || { systemctl daemon-reload; systemctl "$@"; }`
	shell := exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, args...)...)
	shell.Stdin = input
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals to the process group miss it
	if err := shell.Start(); err != nil {
		pipe.Close()
		return nil, fmt.Errorf("nothing was done because /bin/sh does not start (%w)", err)
	}
	_, _ = unix.FcntlInt(pipe.Fd(), unix.F_SETFD, 0) // cannot fail for an open descriptor
	return func() {
		_, _ = pipe.WriteString("\n") // fails only if the shell is gone
		pipe.Close()
		_ = shell.Wait()
	}, nil
}
