package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft trims its log by the number of entries, every few minutes. This file adds a limit in bytes.

const (
	// maxLogBytes is the size of the entries that makes a node take a snapshot and trim its log. It
	// keeps a quarter of that for followers that lag.
	maxLogBytes = 32 << 20
	// maxFileBytes is what raft.db then stays below, with its free pages and the entries that arrive
	// during a snapshot.
	maxFileBytes = 128 << 20
	// trailingEntries is the most entries that a snapshot leaves in the log.
	trailingEntries = 512
	// entryOverhead is about what an entry takes in raft.db besides its data.
	entryOverhead = 100
)

// logUsage tracks the size of the applied entries that the log may still have.
type logUsage struct {
	mu       sync.Mutex
	total    int64                  // bytes applied since Raft started
	trimmed  int64                  // the part of total that the last trim has deleted
	sizes    [trailingEntries]int64 // of the last entries; a ring
	count    int                    // entries applied since Raft started
	trimDone chan struct{}          // closed when the running trim ends; nil if none runs
}

// add counts an entry, and returns the bytes in the log.
func (u *logUsage) add(entry *raft.Log) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	size := int64(len(entry.Data)) + entryOverhead
	u.sizes[u.count%trailingEntries] = size
	u.count++
	u.total += size
	return u.total - u.trimmed
}

// tail returns how many of the last entries fit into a size, and the bytes before them.
func (u *logUsage) tail(size int64) (entries int, before int64) {
	before = u.total
	for entries < min(u.count, trailingEntries) {
		next := u.sizes[(u.count-1-entries)%trailingEntries]
		if u.total-before+next > size {
			break
		}
		entries, before = entries+1, before-next
	}
	return entries, before
}

// trimLog starts a snapshot if the log is too large. Otherwise it lets Raft's own snapshots keep
// the usual number of entries.
func (n *Node) trimLog(inst *instance) {
	u := inst.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.trimDone != nil {
		return
	}
	if u.total-u.trimmed < n.cfg.logLimit || n.state.Load().Halted {
		n.setTrailing(inst, trailingEntries)
		return
	}
	entries, before := u.tail(n.cfg.logLimit / 4)
	n.setTrailing(inst, max(entries, 1))
	done := make(chan struct{})
	u.trimDone = done
	go func() {
		err := inst.raft.Snapshot().Error() // Status reports a failure
		if err != nil {
			time.Sleep(n.cfg.Tick)
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.trimDone = nil; err == nil {
			u.trimmed = before
		}
		close(done)
		n.wake.Ring()
	}()
}

func (n *Node) setTrailing(inst *instance, entries int) {
	c := inst.raft.ReloadableConfig()
	if c.TrailingLogs == uint64(entries) {
		return
	}
	c.TrailingLogs = uint64(entries)
	if err := inst.raft.ReloadConfig(c); err != nil {
		n.log.Warn("cannot change the length of the Raft log", "err", err)
	}
}

// awaitTrim delays a large write while the log is far too large and a snapshot is under way. It
// reports false if that takes longer than the timeout, or fails.
func (n *Node) awaitTrim(inst *instance, size int, timeout time.Duration) bool {
	const small = 4 << 10
	u := inst.usage
	u.mu.Lock()
	done, excessive := u.trimDone, u.total-u.trimmed > n.cfg.logLimit*3/2
	u.mu.Unlock()
	if !excessive || size <= small {
		return true
	}
	if done == nil {
		return inst.snapshots.failure() == nil
	}
	select {
	case <-done:
		return inst.snapshots.failure() == nil
	case <-time.After(timeout):
		return false
	}
}
