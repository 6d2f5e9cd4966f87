package lab

import (
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// HasReadOnly reports whether [Cmd.ReadOnly] works, as it does from Linux 5.12 on.
func HasReadOnly() bool {
	return unix.MountSetattr(unix.AT_FDCWD, "/", 0, &unix.MountAttr{}) == nil // this changes nothing
}

// forkExecReadOnly is syscall.ForkExec in a mount namespace where the machine's files are read-only.
func forkExecReadOnly(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error) {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with its namespace
		done <- script.Attempt(func() {
			script.Check(unix.Unshare(unix.CLONE_NEWNS))
			script.Check(unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
			for _, dir := range append([]string{"/run", "/proc"}, basePrivate...) {
				script.Check(unix.MountSetattr(unix.AT_FDCWD, dir, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}))
			}
			pid = script.Must(syscall.ForkExec(path, argv, attr))
		})
	}()
	err = <-done
	return pid, err
}
