//go:build !amd64

package script

import "golang.org/x/sys/unix"

// cloneShared needs assembly, which exists only for amd64.
func cloneShared(*step, uintptr, *uintptr) (pid, errno uintptr) { return 0, uintptr(unix.EINVAL) }
