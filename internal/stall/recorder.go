package stall

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/stall/stallhistory"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// fileName is in data_dir. A node without a mesh keeps its history in memory only.
const fileName = "standstills.json"

const (
	minSaveInterval = time.Minute    // between two writes, however often the node stalls
	maxSaveInterval = 24 * time.Hour // the file is rewritten even without stalls, because the history has aged
)

// Recorder records the stalls of this node. It is safe for concurrent use.
type Recorder struct {
	log      *slog.Logger
	onChange func()     // called, with mu held, when the failover time changes
	writing  sync.Mutex // serialises writes; taken before mu

	mu           sync.Mutex
	history      stallhistory.History
	counted      time.Duration // time since boot up to which the history has been aged
	owner        stallhistory.Owner
	file         string        // empty without a data_dir
	timer        *time.Timer   // for the next write; nil before Open and after Close
	dirty        bool          // the timer is set to save a new stall
	savedAt      time.Duration // time since boot of the last write
	failoverTime time.Duration // see FailoverTime
}

// NewRecorder returns a Recorder with an empty history. onChange is called when the failover time
// changes, and must not block.
func NewRecorder(log *slog.Logger, onChange func()) *Recorder {
	return &Recorder{log: log, onChange: onChange, counted: clock.Now().Since}
}

// updateLocked recomputes the failover time.
func (r *Recorder) updateLocked() {
	if after, _ := r.history.FailoverTime(); after != r.failoverTime {
		r.failoverTime = after
		r.onChange()
	}
}

// FailoverTime returns how soon this node may be replaced when it falls silent. Zero means no
// sooner than VRRP's timers allow.
func (r *Recorder) FailoverTime() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failoverTime
}

// elapseLocked ages the history up to now, and returns the time since boot.
func (r *Recorder) elapseLocked() time.Duration {
	now := clock.Now().Since
	r.history.Elapse(now - r.counted)
	r.counted = now
	return now
}

// Open loads the history in dir, unless it belongs to another node or machine, and saves to that
// file from now on.
func (r *Recorder) Open(dir string, owner stallhistory.Owner) {
	r.writing.Lock()
	defer r.writing.Unlock()
	file := filepath.Join(dir, fileName)
	if r.file == file && r.owner.Node == owner.Node { // both change only with r.writing held
		return // the same node has rejoined the mesh
	}
	var earlier stallhistory.History
	text, err := os.ReadFile(file)
	if err == nil {
		earlier, err = stallhistory.Decode(text, owner)
	}
	switch {
	case err == nil, errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, stallhistory.ErrForeign):
		r.log.Info("starting a new stall history", "file", file, "cause", err)
	default:
		r.log.Warn("cannot read the stall history, starting a new one", "file", file, "err", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.elapseLocked()
	if r.owner.Node == "" { // otherwise the stalls in memory belong to a previous identity
		earlier.Continue(&r.history)
	}
	r.history = earlier
	r.owner = owner
	r.file = file
	r.updateLocked()
	if r.timer != nil {
		r.timer.Stop()
	}
	r.savedAt = now - minSaveInterval
	r.dirty = true
	r.timer = time.AfterFunc(0, r.save)
}

// Add records a stall that the vrrp process has noticed.
func (r *Recorder) Add(x *ipc.Stall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.elapseLocked()
	if !r.history.Add(stallhistory.Stall{At: x.At, For: x.For, Over: x.Over}) {
		return
	}
	r.updateLocked()
	if r.timer != nil && !r.dirty {
		r.dirty = true
		r.timer.Reset(max(0, r.savedAt+minSaveInterval-now))
	}
}

// save writes the file. After a failure it tries again at the next stall, or a day later.
func (r *Recorder) save() {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.mu.Lock()
	if r.timer == nil {
		r.mu.Unlock()
		return
	}
	r.savedAt = r.elapseLocked()
	r.dirty = false
	r.updateLocked()
	file := r.file
	text, err := r.history.Encode(r.owner)
	next := maxSaveInterval
	if young := r.history.LearningLeft(); young > 0 {
		next = min(next, young)
	}
	r.timer.Reset(next)
	r.mu.Unlock()
	if err == nil {
		err = atomicfile.Write(file, text)
	}
	if err != nil {
		r.log.Warn("cannot save the stall history, so it will be lost at the next start; make data_dir writable", "err", err)
	}
}

// Close saves the history and stops the timer.
func (r *Recorder) Close() {
	r.save()
	r.writing.Lock() // wait for a write that the timer has started
	defer r.writing.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}

// Report adds the longest stall to a node's status and, in a mesh, the failover time.
func (r *Recorder) Report(n *status.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.elapseLocked()
	convert := func(x *stallhistory.Stall) *status.Standstill {
		if x == nil {
			return nil
		}
		return &status.Standstill{At: x.At, MS: x.For.Milliseconds()}
	}
	n.Standstill = convert(r.history.Longest())
	if r.file != "" {
		after, cause := r.history.FailoverTime()
		n.Pace = &status.Pace{AfterMS: after.Milliseconds(), YoungS: int64(r.history.LearningLeft() / time.Second), Cause: convert(cause)}
	}
}
