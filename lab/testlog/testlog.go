// Package testlog provides a log that a test can read while it is still being written.
package testlog

import (
	"os"
	"strings"
	"sync"
)

// Log stores everything that is written to it, and also prints it if KEEPMESH_TEST_LOG is set. The
// zero Log is empty and ready for use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write appends to the log. With KEEPMESH_TEST_LOG set, it also writes to standard error.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if os.Getenv("KEEPMESH_TEST_LOG") != "" {
		_, _ = os.Stderr.Write(p)
	}
	return l.text.Write(p)
}

// String returns everything written so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
