package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

const minFreeSpace = 512 << 10 // minimum free bytes; the store grows by less between two checks

// diskFullError reports a disk with less than minFreeSpace bytes free.
type diskFullError struct {
	dir  string
	free uint64 // bytes
}

func (e *diskFullError) Error() string {
	return fmt.Sprintf("the disk of %s is full (%d kB free)", e.dir, e.free>>10)
}

func (*diskFullError) Unwrap() error { return unix.ENOSPC }

// checkFreeSpace returns why a directory cannot take more writes, or nil if it can.
func checkFreeSpace(dir string) error {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return fmt.Errorf("checking the disk of %s: %w", dir, err)
	}
	if s.Flags&unix.ST_RDONLY != 0 {
		return fmt.Errorf("the disk of %s is read-only", dir)
	}
	left := s.Bavail
	if os.Geteuid() == 0 {
		left = s.Bfree // includes the blocks reserved for root
	}
	if s.Blocks > 0 && left*uint64(s.Bsize) < minFreeSpace {
		return &diskFullError{dir: dir, free: left * uint64(s.Bsize)}
	}
	return nil
}

// failedOnFullDisk reports whether a leader's entry was not written because its disk is full. The write can
// then safely be retried on the next leader: Raft's dispatchLogs has sent the entry to nobody, and
// bbolt's Commit writes the meta page last.
func failedOnFullDisk(err error) bool {
	var write *fs.PathError
	return errors.As(err, &write) && write.Op == "write" && isFull(write)
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// tryWrite tests a real write. After a failed write, a successful read would prove nothing.
func tryWrite(dir string) error {
	path := filepath.Join(dir, "raft", "probe")
	f, err := safepath.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 64<<10))
	if isFull(err) {
		err = fmt.Errorf("the disk of %s is full: %w", dir, err)
	}
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(path))
}

// checkDiskSpace checks the free space in the background, since the call may hang.
func (n *Node) checkDiskSpace() {
	if !n.measuring.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer n.measuring.Store(false)
		err := checkFreeSpace(n.cfg.DataDir)
		was := n.diskError.Load()
		switch {
		case err == nil && was != nil:
			n.diskError.Store(nil)
			n.log.Info("the disk accepts writes again")
		case err != nil && (was == nil || (*was).Error() != err.Error()):
			n.diskError.Store(&err)
			if was == nil {
				n.log.Error("this node cannot write votes", logalarm.Tracked(), "err", err)
			}
		default:
			return
		}
		n.watchers.Notify()
	}()
}
