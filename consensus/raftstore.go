package consensus

import (
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// raftStore is the store for Raft's own goroutines. No other caller may use it.
//
// Raft panics if it cannot store the term or read a committed entry. Both happen on Raft goroutines
// that hold no locks. Once running is set, such a goroutine is ended instead, and Raft's Shutdown
// stops the rest.
type raftStore struct {
	*store
	running atomic.Bool // NewRaft has returned
}

func (s *raftStore) GetLog(index uint64, log *raft.Log) error {
	return s.must(s.store.GetLog(index, log))
}

func (s *raftStore) SetUint64(key []byte, val uint64) error {
	return s.must(s.store.SetUint64(key, val))
}

// must ends the calling goroutine on an error for which Raft would panic.
func (s *raftStore) must(err error) error {
	if err != nil && s.running.Load() && s.failed.Load() != nil {
		runtime.Goexit()
	}
	return err
}
