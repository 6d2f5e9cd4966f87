package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const raceSuffix = ".race"

// raceOptions makes a program that was built with the race detector write its reports into the
// lab's directory, because a daemon may have no standard error and is rarely asked for its exit code.
// The program also skips the detector's one-second pause at exit.
func (h *Host) raceOptions() string {
	return "GORACE=atexit_sleep_ms=0 log_path=" + filepath.Join(h.lab.dir, h.name+raceSuffix)
}

// races returns the reports of the race detector from all hosts as an error, or nil.
func (l *Lab) races() error {
	files, err := filepath.Glob(filepath.Join(l.dir, "*"+raceSuffix+".*"))
	for _, file := range files {
		report, unread := os.ReadFile(file)
		err = errors.Join(err, unread, fmt.Errorf("lab %s: DATA RACE, reported in %s:\n%s", l.name, filepath.Base(file), report))
	}
	return err
}
