package launch

import (
	"os"
	"strings"
	"time"
)

// turnFile holds the pid and start time of a process that serves this host's addresses. While it
// runs, a new daemon waits fully prepared, and nothing is purged.
const turnFile = "/run/keepmesh.after"

// StartAfter makes daemons that start from now on wait for a process to exit. An empty pid cancels
// that.
func StartAfter(pid string) error { return startAfter(turnFile, pid) }

// Preceded reports whether the process that daemons wait for is still running.
func Preceded() bool { return precursor(turnFile) != "" }

// alive returns a process's start time in ticks since boot, or "" if it has exited.
func alive(pid string) string {
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	if err != nil || pid == "" {
		return ""
	}
	// The command name before the fields may contain spaces and parentheses (proc(5)).
	f := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(f) < 20 || f[0] == "Z" || f[0] == "X" {
		return ""
	}
	return f[19]
}

// precursor returns the process that a file names, if it is still running.
func precursor(file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	pid, born, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	if born == "" || alive(pid) != born {
		return ""
	}
	return pid
}

// turn waits until the process that a file names has exited, and returns false if stop is closed
// first. It calls waiting if there is such a process.
func turn(file string, stop <-chan struct{}, waiting func(pid string)) bool {
	if pid := precursor(file); pid != "" {
		waiting(pid)
	}
	for precursor(file) != "" {
		select {
		case <-stop:
			return false
		case <-time.After(time.Millisecond):
		}
	}
	_ = os.Remove(file) // any process that it names is gone
	return true
}
