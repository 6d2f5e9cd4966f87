package metrics

import (
	"fmt"
	"os"
	"strconv"
)

// Process is the resource usage of one of the daemon's processes.
type Process struct {
	Name          string // guardian, vrrp or control
	ResidentBytes int64
	OpenFiles     int
}

// ReadProcess reads a process's usage from /proc.
func ReadProcess(name string, pid int) (Process, error) {
	dir := "/proc/" + strconv.Itoa(pid)
	statm, err := os.ReadFile(dir + "/statm")
	if err != nil {
		return Process{}, err
	}
	var totalPages, residentPages int64
	if _, err := fmt.Sscan(string(statm), &totalPages, &residentPages); err != nil {
		return Process{}, fmt.Errorf("parsing %s/statm: %w", dir, err)
	}
	files, err := os.ReadDir(dir + "/fd")
	return Process{Name: name, ResidentBytes: residentPages * int64(os.Getpagesize()), OpenFiles: len(files)}, err
}

func perProcess(name, help string, value func(Process) float64) metric {
	return metric{name, gauge, help, []string{"process"}, func(in *Input, emit emitter) {
		for _, p := range in.Processes {
			emit(value(p), p.Name)
		}
	}}
}
