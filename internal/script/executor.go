package script

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// DefaultUmask is keepalived's: files made by scripts are for their user only.
const DefaultUmask = 0o177

// ErrClosed is the Err of a Result when the Executor no longer starts scripts.
var ErrClosed = errors.New("script not started because the daemon is stopping")

// ErrNotStarted is the Err of a Result when the program could not be loaded in time.
var ErrNotStarted = errors.New("it was not started in time; check for a hung file system on the path to the script or its interpreter")

// Executor starts the daemon's scripts. See the package comment.
type Executor struct {
	log          *slog.Logger
	env          []string
	killAfter    time.Duration // from SIGTERM to SIGKILL
	startTimeout time.Duration // until the execve of a script that has no timeout
	oomScore     int           // the daemon's oom_score_adj, at least 0
	umask        atomic.Int32
	wake         wakeup.Bell // a queued run may be ready to start

	mu      sync.Mutex
	queue   []*Run              // in the order of Start
	loading map[string]*loading // by Command.Path
	stuck   map[string]stuck    // by Command.key
	// resolving keeps the deferred runs of a program in order. By Args[0], it has a
	// channel that is closed when the last of them has been queued or given up.
	resolving map[string]chan struct{}
	closed    bool
	running   map[*Run]struct{}
	idle      chan struct{} // closed when closed and nothing runs
}

// New returns an Executor and starts its forking thread. The log receives what scripts with
// Command.Log print, and what goes wrong; nil discards it.
func New(log *slog.Logger) (*Executor, error) {
	e := &Executor{
		log: cmp.Or(log, slog.New(slog.DiscardHandler)), env: cleanEnv(os.Environ()),
		killAfter: 2 * time.Second, startTimeout: 30 * time.Second, oomScore: max(0, ownScore()),
		wake: wakeup.New(), loading: map[string]*loading{}, stuck: map[string]stuck{},
		resolving: map[string]chan struct{}{}, running: map[*Run]struct{}{}, idle: make(chan struct{}),
	}
	f, err := newForker(e.log)
	if err != nil {
		return nil, err
	}
	e.SetUmask(DefaultUmask)
	go e.dispatch(f)
	return e, nil
}

// SetUmask changes the umask of the scripts that are started from now on (the daemon's option -u).
func (e *Executor) SetUmask(mask int) { e.umask.Store(int32(mask)) }

// cleanEnv drops what could change how a shell or the dynamic loader of a
// script behaves.
func cleanEnv(env []string) []string {
	return slices.DeleteFunc(env, func(kv string) bool { return strings.HasPrefix(kv, "IFS=") || strings.HasPrefix(kv, "LD_") })
}

// Start runs a resolved Command with extra words appended to its own. It
// returns at once; the script itself starts when those before it have, within
// a millisecond or so each. done may be nil; it is called once from another
// goroutine, also for a script that could not be started.
//
// A timeout above zero limits the time from the script's fork on: then its group
// is sent SIGTERM, and SIGKILL after killAfter. Without a timeout only the time until
// the execve is limited, and processes that the script leaves in the background live on.
func (e *Executor) Start(c Command, extra []string, timeout time.Duration, done func(Result)) *Run {
	r := &Run{exec: e, cmd: c, extra: extra, done: done, started: make(chan struct{}), ended: make(chan struct{}), timeout: timeout}
	r.mu.Lock()
	defer r.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.closed:
		r.giveUpLocked(Result{Err: ErrClosed})
		return r
	case e.stuck[c.key()].backsOff():
		r.giveUpLocked(Result{TimedOut: true, Err: errStuck})
		return r
	}
	e.running[r] = struct{}{}
	r.armLocked(r.limit())
	if c.deferred != nil {
		previous, done := e.resolving[c.Args[0]], make(chan struct{})
		e.resolving[c.Args[0]] = done
		go func() {
			defer close(done)
			if previous != nil {
				<-previous
			}
			r.resolve()
		}()
	} else {
		e.enqueueLocked(r)
	}
	return r
}

func (e *Executor) forget(r *Run) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.running[r]; !known {
		return
	}
	delete(e.running, r)
	if i := slices.Index(e.queue, r); i >= 0 {
		e.queue = slices.Delete(e.queue, i, i+1)
	}
	if e.closed && len(e.running) == 0 {
		close(e.idle)
	}
}

// Close refuses new scripts, gives up those that have not started, sends
// SIGTERM to the groups of those that run and waits for them; when ctx ends first they are sent SIGKILL, and Close
// returns ctx's error once they are gone or a second has passed. It may be
// called more than once.
func (e *Executor) Close(ctx context.Context) error {
	e.mu.Lock()
	first := !e.closed
	e.closed = true
	runs := slices.Collect(maps.Keys(e.running))
	if first && len(runs) == 0 {
		close(e.idle)
	}
	e.mu.Unlock()
	for _, r := range runs {
		r.Terminate()
	}
	select {
	case <-e.idle:
		return nil
	case <-ctx.Done():
	}
	for _, r := range runs {
		r.Kill()
	}
	select {
	case <-e.idle:
	case <-time.After(time.Second):
	}
	return ctx.Err()
}
