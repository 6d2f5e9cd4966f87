package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

type disk interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

func openDisk(dir string) (d disk, err error) {
	if err := safepath.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("raft directory: %w; data_dir must be writable", err)
	}
	path := filepath.Join(dir, "raft.db")
	if err := checkFile(path); err != nil {
		return nil, fmt.Errorf("%s: %w: %s", path, err, damageRemedy)
	}
	err = guarded(func() error {
		db, err := openBolt(path)
		if err == nil {
			db.shrink(maxFileBytes)
			d = db
		}
		return err
	})
	var refused unix.Errno
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("%s is in use by another keepmesh with this data_dir; stop it, or give each its own data_dir", path)
	case errors.As(err, &refused):
		return nil, fmt.Errorf("opening %s: %w; data_dir must be writable", path, err)
	case err != nil:
		return nil, fmt.Errorf("opening %s: %w; %s", path, err, damageRemedy)
	}
	return d, nil
}

// damageRemedy is the remedy for a damaged store. It never suggests deleting files, because a node
// that forgets its vote could vote twice.
const damageRemedy = "`keepmesh cluster reset` on the damaged node makes it a new member, and the cluster sends its state again"

// checkFile validates the store before bbolt maps it. bbolt initializes a missing or empty file.
func checkFile(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return nil // another process has it open, which bbolt will report
	}
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	return checkPages(f, info.Size())
}

// guarded runs op, and turns a panic or memory fault from a corrupt mapping into an error.
func guarded(op func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, r)
		}
	}()
	return op()
}

// store puts a deadline on every disk operation. The first failure is final: onFail is called, and
// all later operations fail at once.
type store struct {
	disk     disk
	deadline time.Duration
	after    func(time.Duration) <-chan time.Time
	onFail   func(error)
	pending  atomic.Int32 // operations that have not returned
	closed   atomic.Bool
	failed   atomic.Pointer[error]
}

func newStore(d disk, deadline time.Duration, onFail func(error)) *store {
	return &store{disk: d, deadline: deadline, after: time.After, onFail: onFail}
}

// do runs one operation. Errors that are not disk failures, such as a missing key, are returned as
// they are.
func (s *store) do(what string, op func() error) error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	done := make(chan error, 1)
	s.pending.Add(1)
	go func() {
		defer s.pending.Add(-1)
		done <- guarded(op)
	}()
	for range deadlineParts {
		select {
		case err := <-done:
			if err == nil || errors.Is(err, errKeyNotFound) || errors.Is(err, raft.ErrLogNotFound) {
				return err
			}
			return s.fail(fmt.Errorf("%s on disk: %w", what, err))
		case <-s.after(s.deadline / deadlineParts):
		}
	}
	return s.fail(fmt.Errorf("%s on disk: no response within %s, the disk of data_dir hangs", what, s.deadline))
}

// deadlineParts is the number of consecutive timers that make up a deadline. If the whole process
// stalls, that uses up only one of them, and the disk still has the rest to respond.
const deadlineParts = 10

func (s *store) fail(err error) error {
	if s.failed.CompareAndSwap(nil, &err) {
		go s.onFail(err)
	}
	return *s.failed.Load()
}

// read runs a read operation. If it times out, its late result is discarded.
func read[T any](s *store, what string, from func() (T, error)) (none T, err error) {
	got := new(T)
	if err := s.do(what, func() (err error) { *got, err = from(); return }); err != nil {
		return none, err
	}
	return *got, nil
}

func (s *store) FirstIndex() (uint64, error) { return read(s, "reading the log", s.disk.FirstIndex) }
func (s *store) LastIndex() (uint64, error)  { return read(s, "reading the log", s.disk.LastIndex) }

func (s *store) GetLog(index uint64, log *raft.Log) error {
	got := new(raft.Log)
	if err := s.do("reading the log", func() error { return s.disk.GetLog(index, got) }); err != nil {
		return err
	}
	*log = *got
	return nil
}

func (s *store) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s *store) StoreLogs(logs []*raft.Log) error {
	return s.do("writing the log", func() error { return s.disk.StoreLogs(logs) })
}

func (s *store) DeleteRange(low, high uint64) error {
	return s.do("trimming the log", func() error { return s.disk.DeleteRange(low, high) })
}

func (s *store) Set(key, val []byte) error {
	return s.do("writing the vote", func() error { return s.disk.Set(key, val) })
}

func (s *store) Get(key []byte) ([]byte, error) {
	return read(s, "reading the vote", func() ([]byte, error) { return s.disk.Get(key) })
}

func (s *store) SetUint64(key []byte, val uint64) error {
	return s.do("writing the term", func() error { return s.disk.SetUint64(key, val) })
}

func (s *store) GetUint64(key []byte) (uint64, error) {
	return read(s, "reading the term", func() (uint64, error) { return s.disk.GetUint64(key) })
}

// Close closes the store. If the disk hangs, it finishes in the background.
func (s *store) Close() {
	done := make(chan struct{})
	s.pending.Add(1)
	go func() {
		defer s.pending.Add(-1)
		defer close(done)
		_ = guarded(s.disk.Close)
		s.closed.Store(true)
	}()
	select {
	case <-done:
	case <-time.After(s.deadline):
	}
}

// idle reports whether the store is closed and no operation is pending, so that it can be reopened.
func (s *store) idle() bool { return s.pending.Load() == 0 && s.closed.Load() }

// votedFile is next to the store and names the identity that has used it. If the store is lost, for
// example by a file system repair, but the identity is not, the node would otherwise start with an
// empty store and could vote twice in one term.
const votedFile = "voted"

// noteStore writes votedFile once, and retries on later calls if that fails.
func (n *Node) noteStore() {
	if !n.noted.Load() {
		n.noted.Store(n.hadStore() || atomicfile.Write(filepath.Join(n.cfg.DataDir, votedFile), []byte(n.cfg.ServerID+"\n")) == nil)
	}
}

func (n *Node) hadStore() bool { return HasVoted(n.cfg.DataDir, n.cfg.ServerID) }

// HasVoted reports whether the identity with this UUID has had a Raft state in a data directory.
func HasVoted(dataDir, uuid string) bool {
	text, err := os.ReadFile(filepath.Join(dataDir, votedFile))
	return err == nil && strings.TrimSpace(string(text)) == uuid
}
