package push

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// editCache has the last comparison of this node's own file with the version that it runs.
type editCache struct {
	mu    sync.Mutex // held during a comparison
	stamp string     // of the inputs of last
	last  atomic.Pointer[configstore.OwnFile]
}

// editTimeout is how long a caller waits for a comparison. A huge file or a hung disk takes longer.
const editTimeout = 100 * time.Millisecond

// ownEdits compares this node's own file with the pushed version that it runs, if any. It returns
// the previous result if that takes too long.
func (c *Pusher) ownEdits() configstore.OwnFile {
	text := c.set.Text()
	if text.Version == 0 {
		return configstore.OwnFile{}
	}
	if c.edits.mu.TryLock() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer c.edits.mu.Unlock()
			c.edits.refreshLocked(c.disk, &text)
		}()
		select {
		case <-done:
		case <-time.After(editTimeout):
		}
	}
	if last := c.edits.last.Load(); last != nil && last.Version == text.Version {
		return *last
	}
	return configstore.OwnFile{}
}

func (e *editCache) refreshLocked(disk configstore.Disk, text *Text) {
	if last := e.last.Load(); last != nil {
		stamp := stampOf(last.Inputs)
		if last.Version == text.Version && stamp == e.stamp {
			return
		}
		e.stamp = stamp
	}
	e.last.Store(new(disk.CompareOwnFile(text.Version, text.OwnFile, text.Reads)))
}

// stampOf returns a string that changes whenever one of the files does.
func stampOf(paths []string) string {
	var stamp strings.Builder
	for _, path := range paths {
		var st syscall.Stat_t
		err := syscall.Stat(path, &st)
		fmt.Fprintln(&stamp, err, st.Ino, st.Size, st.Ctim)
	}
	return stamp.String()
}

// EditAlarms reports an edit of this node's own file that is not active, or a new node's file that differs
// from the active version.
func (c *Pusher) EditAlarms() []status.Alarm {
	switch own := c.ownEdits(); {
	case len(own.Edits) > 0:
		return []status.Alarm{status.NewAlarm(status.OfEdit, own.Problem())}
	case len(own.Differences) > 0 && c.isNewerThan(own.Version):
		return []status.Alarm{status.NewAlarm(status.OfEdit, own.Unused()).As(status.Advice)}
	}
	return nil
}

// isNewerThan reports whether this node was created after a version was pushed. The files of the older nodes
// are expected to differ.
func (c *Pusher) isNewerThan(version uint64) bool {
	h, _, err := versionlog.Read(c.history.readable())
	if err != nil {
		return false
	}
	entry, isKnown := h.Entry(version)
	created, err := link.CreatedAt(c.set.DataDir)
	return isKnown && err == nil && created.After(entry.At)
}

// editWarnings warns if the next version, which ends the alarm, lacks an edit of the own file.
func (c *Pusher) editWarnings(running, next *config.Config) []client.ConfigProblem {
	own := c.ownEdits()
	if len(own.Edits) == 0 {
		return nil
	}
	type setting struct{ path, keyword, value string }
	pushed := map[setting]bool{}
	for _, x := range config.Diff(running, next) {
		pushed[setting{x.Path, x.Keyword, x.New}] = true
	}
	own.Edits = slices.DeleteFunc(slices.Clone(own.Edits), func(x config.Change) bool { return pushed[setting{x.Path, x.Keyword, x.New}] })
	if len(own.Edits) == 0 {
		return nil
	}
	return []client.ConfigProblem{warning("this push does not apply the edit of %s (%s)", own.Path, own.Summary())}
}
