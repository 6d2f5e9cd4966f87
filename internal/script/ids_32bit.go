//go:build 386 || arm

package script

import "golang.org/x/sys/unix"

// The system calls without a suffix take 16-bit IDs on these architectures.
const (
	sysSetgroups = unix.SYS_SETGROUPS32
	sysSetgid    = unix.SYS_SETGID32
	sysSetuid    = unix.SYS_SETUID32
)
