// Package lockowner tells a daemon's flock from that of a local user. Whoever can read a file can lock it,
// so a lock on a pid file or a run directory proves nothing by itself.
package lockowner

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// IsPrivileged reports whether a process of root or of this user has opened the file and locked it.
// It cannot see the processes of an outer or a sibling pid namespace.
func IsPrivileged(path string) bool {
	file, err := os.Stat(path)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(lockingPIDs(), func(pid string) bool { return isPrivilegedProcess(pid) && hasLocked(pid, file) })
}

// lockingPIDs returns the processes that took a flock on any file. A child may have inherited the lock
// and the pid may have been reused, so they are only candidates.
func lockingPIDs() (pids []string) {
	text, _ := os.ReadFile("/proc/locks") // without /proc, there is no candidate
	for line := range strings.Lines(string(text)) {
		// "1: FLOCK  ADVISORY  WRITE 359 00:13:11691 0 EOF"; see proc_locks(5)
		if fields := strings.Fields(line); len(fields) > 4 && fields[1] == "FLOCK" {
			pids = append(pids, fields[4])
		}
	}
	slices.Sort(pids)
	return slices.Compact(pids)
}

func isPrivilegedProcess(pid string) bool {
	realUID := firstValue(filepath.Join("/proc", pid, "status"), "Uid:")
	return realUID == "0" || realUID == strconv.Itoa(os.Geteuid())
}

// hasLocked reports whether a process has a locked descriptor of the file. One without O_CLOEXEC does not
// count, because a user can pass it to a setuid program.
func hasLocked(pid string, file os.FileInfo) bool {
	descriptors, _ := os.ReadDir(filepath.Join("/proc", pid, "fdinfo")) // the process may have exited
	return slices.ContainsFunc(descriptors, func(fd os.DirEntry) bool {
		info := filepath.Join("/proc", pid, "fdinfo", fd.Name())
		if firstValue(info, "lock:") == "" {
			return false
		}
		flags, _ := strconv.ParseUint(firstValue(info, "flags:"), 8, 32)
		opened, err := os.Stat(filepath.Join("/proc", pid, "fd", fd.Name()))
		return err == nil && os.SameFile(opened, file) && flags&unix.O_CLOEXEC != 0
	})
}

// firstValue returns the word after a key in a file of /proc, or "" if there is none.
func firstValue(path, key string) string {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == key {
			return fields[1]
		}
	}
	return ""
}
