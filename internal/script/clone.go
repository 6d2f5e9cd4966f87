package script

import (
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// cloneCopy creates a process that runs the steps from first on, the last of which is an execve.
// The process gets a copy of the address space, which takes longer as the heap grows.
//
// The child must not call the runtime: no allocation, no stack growth, no instrumentation.
//
//go:nosplit
//go:norace
//go:nocheckptr
func cloneCopy(first *step, status uintptr, buffer *uintptr) (pid, errno uintptr) {
	flags, stack := uintptr(unix.SIGCHLD), uintptr(0)
	if runtime.GOARCH == "s390x" {
		flags, stack = stack, flags
	}
	pid, _, err := syscall.RawSyscall6(unix.SYS_CLONE, flags, stack, 0, 0, 0, 0)
	if err != 0 || pid != 0 {
		return pid, uintptr(err)
	}
	for s := first; ; s = (*step)(unsafe.Add(unsafe.Pointer(s), unsafe.Sizeof(*s))) {
		result, _, err := syscall.RawSyscall6(s.trap, s.args[0], s.args[1], s.args[2], s.args[3], 0, 0)
		if s.want != anyResult && result != s.want {
			*buffer = uintptr(err)
			break
		}
	}
	_, _, _ = syscall.RawSyscall6(unix.SYS_WRITE, status, uintptr(unsafe.Pointer(buffer)), unsafe.Sizeof(*buffer), 0, 0, 0)
	for {
		_, _, _ = syscall.RawSyscall6(unix.SYS_EXIT, exitNotStarted, 0, 0, 0, 0, 0)
	}
}
