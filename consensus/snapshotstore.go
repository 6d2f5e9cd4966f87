package consensus

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// snapshotStore remembers whether the last snapshot could be written. Raft only logs that.
type snapshotStore struct {
	raft.SnapshotStore
	lastErr atomic.Pointer[error]
}

// failure returns why the last snapshot has failed, or nil.
func (s *snapshotStore) failure() error {
	if err := s.lastErr.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, t)
	if err != nil {
		s.lastErr.Store(&err)
		return nil, err
	}
	return &snapshotSink{sink, s}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	store *snapshotStore
}

func (s *snapshotSink) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	if err != nil {
		s.store.lastErr.Store(&err)
	}
	return n, err
}

func (s *snapshotSink) Close() error {
	err := s.SnapshotSink.Close()
	s.store.lastErr.Store(&err)
	return err
}
