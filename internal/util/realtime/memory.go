package realtime

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"

	"golang.org/x/sys/unix"
)

const memlockRemedy = "give the service CAP_IPC_LOCK or LimitMEMLOCK=infinity"

// LockUsedMemory keeps every page that the process has touched or will touch in memory. It
// loads nothing, and the runtime can still give free memory back.
//
// Under a finite RLIMIT_MEMLOCK it locks nothing. The kernel counts reserved address space
// against the limit, and the runtime would crash when a later mapping is refused.
func LockUsedMemory() error {
	var limit unix.Rlimit
	unlimited := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil && limit.Cur == unix.RLIM_INFINITY
	if !unlimited && !hasCapability(unix.CAP_IPC_LOCK) {
		return errors.New("locked memory is limited; " + memlockRemedy)
	}
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("locking memory: %w; %s", err, memlockRemedy)
	}
	return nil
}

// LockProgram loads the whole executable and keeps it in memory, so that code which runs for
// the first time in a failover needs no disk either. It waits for the disk.
func LockProgram() error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("locking the program in memory: %w", err)
	}
	type mapping struct{ from, to uintptr }
	byFile := map[string][]mapping{}
	program, code := "", reflect.ValueOf(LockProgram).Pointer()
	for line := range strings.Lines(string(maps)) {
		var m mapping
		var access, offset, device, inode string
		if _, err := fmt.Sscanf(line, "%x-%x %s %s %s %s", &m.from, &m.to, &access, &offset, &device, &inode); err != nil {
			return fmt.Errorf("parsing /proc/self/maps: %w", err)
		}
		file := device + " " + inode
		if byFile[file] = append(byFile[file], m); m.from <= code && code < m.to {
			program = file
		}
	}
	for _, m := range byFile[program] {
		if _, _, errno := unix.Syscall(unix.SYS_MLOCK, m.from, m.to-m.from, 0); errno != 0 {
			return fmt.Errorf("locking the program in memory: %w; %s", errno, memlockRemedy)
		}
	}
	return nil
}
