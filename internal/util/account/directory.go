package account

import (
	"context"
	"errors"
	"io/fs"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

const (
	firstWait     = time.Second            // for a name that has no cached reply
	refreshWait   = 100 * time.Millisecond // before a cached reply is used instead
	freshFor      = time.Second            // lets all scripts of a configuration share one lookup
	getentTimeout = 2 * time.Minute        // longer than the default timeouts of SSSD and nslcd
)

type unavailableError struct{}

func (unavailableError) Error() string {
	return "cannot be looked up because the user directory does not respond"
}

func (unavailableError) Is(target error) bool { return target == fsguard.ErrHung }

type query struct{ database, name string }

// reply is the cached result of a query.
type reply struct {
	line    string    // empty if the name does not exist
	at      time.Time // when it arrived; zero if none has yet
	pending bool      // a lookup is running
	slow    bool      // the last lookup timed out, so callers do not wait for the next one
}

// directory caches replies, so that a slow server delays its callers only once, and briefly.
type directory struct {
	lookup func(query) (line string, err error)

	mu      sync.Mutex
	replies map[query]reply
}

var system = &directory{lookup: getent, replies: map[query]reply{}}

// query returns the entry of a name, or "" if there is none. Its only error is ErrUnavailable.
func (d *directory) query(q query) (string, error) {
	if done, timeout := d.refresh(q); timeout > 0 {
		fsguard.Wait(done, timeout)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.replies[q]
	if r.at.IsZero() {
		return "", ErrUnavailable
	}
	return r.line, nil
}

// refresh starts a lookup if one is due, and returns how long the caller should wait for it.
func (d *directory) refresh(q query) (<-chan struct{}, time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.replies[q]
	if r.pending || time.Since(r.at) < freshFor {
		return nil, 0
	}
	r.pending = true
	d.replies[q] = r
	done := make(chan struct{})
	go d.update(q, done)
	switch {
	case r.slow:
		return done, 0
	case r.at.IsZero():
		return done, firstWait
	}
	return done, refreshWait
}

// update runs a lookup. If that fails, the previous reply stays valid.
func (d *directory) update(q query, done chan<- struct{}) {
	defer close(done)
	began := time.Now()
	line, err := d.lookup(q)
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.replies[q]
	r.pending = false
	r.slow = time.Since(began) > firstWait
	if err == nil {
		r.line = line
		r.at = time.Now()
	}
	d.replies[q] = r
}

// getent returns the first line that getent(1) prints. A host without that program has no directory.
func getent(q query) (string, error) {
	if strings.HasPrefix(q.name, "-") || strings.ContainsRune(q.name, 0) {
		return "", nil
	}
	program, err := exec.LookPath("getent")
	if err != nil {
		program = "/usr/bin/getent"
	}
	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, q.database, q.name)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	line, _, _ := strings.Cut(string(out), "\n")
	exit, hasFailed := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.Is(err, syscall.ECHILD): // the guardian has reaped it together with the orphans
		return line, nil
	case errors.Is(err, fs.ErrNotExist), hasFailed && exit.Exited():
		return "", nil
	}
	return line, err
}
