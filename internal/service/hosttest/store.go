// Package hosttest has test doubles for package host.
package hosttest

import (
	"context"
	"sync"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

// Store is an in-memory host.Store of a single node that always leads. Use NewStore.
type Store struct {
	mu       sync.Mutex
	revision uint64
	kv       map[string]consensus.Value
	watchers []wakeup.Bell
}

// NewStore returns an empty Store.
func NewStore() *Store { return &Store{kv: map[string]consensus.Value{}} }

// Get implements host.Store.
func (s *Store) Get(key string) (consensus.Value, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.kv[key]
	return v, ok
}

// GetLinearizable implements host.Store.
func (s *Store) GetLinearizable(_ context.Context, key string) (consensus.Value, error) {
	v, ok := s.Get(key)
	if !ok {
		return v, consensus.ErrNotFound
	}
	return v, nil
}

func (s *Store) change(key string, expect *uint64, value []byte, remove bool) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.notifyLocked()
	old, exists := s.kv[key]
	switch {
	case expect != nil && *expect != old.Revision:
		return 0, consensus.ErrConflict
	case remove && !exists:
		return 0, consensus.ErrNotFound
	case remove:
		delete(s.kv, key)
		return 0, nil
	}
	s.revision++
	s.kv[key] = consensus.Value{Data: value, Revision: s.revision}
	return s.revision, nil
}

// Put implements host.Store.
func (s *Store) Put(_ context.Context, key string, value []byte) (uint64, error) {
	return s.change(key, nil, value, false)
}

// CompareAndSwap implements host.Store.
func (s *Store) CompareAndSwap(_ context.Context, key string, expect uint64, value []byte) (uint64, error) {
	return s.change(key, &expect, value, false)
}

// Delete implements host.Store.
func (s *Store) Delete(_ context.Context, key string) error {
	_, err := s.change(key, nil, nil, true)
	return err
}

// CompareAndDelete implements host.Store.
func (s *Store) CompareAndDelete(_ context.Context, key string, expect uint64) error {
	_, err := s.change(key, &expect, nil, true)
	return err
}

// Revision returns the revision of the latest value.
func (s *Store) Revision() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.revision
}

// State implements host.Store. It is always empty.
func (s *Store) State() consensus.State { return consensus.State{} }

// Status implements host.Store. It always reports a quorum.
func (s *Store) Status() consensus.Status { return consensus.Status{Quorum: true} }

// Leads implements host.Store. It is always true.
func (s *Store) Leads() bool { return true }

// Watch implements host.Store.
func (s *Store) Watch() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := wakeup.New()
	s.watchers = append(s.watchers, c)
	return c
}

func (s *Store) notifyLocked() {
	for _, c := range s.watchers {
		c.Ring()
	}
}

// LossyStore is a Store that loses the reply to the next CompareAndSwap.
type LossyStore struct {
	*Store
	// Lose is cleared when the reply has been lost.
	Lose bool
	// Commit makes the write succeed although its reply is lost.
	Commit bool
}

// CompareAndSwap implements host.Store.
func (u *LossyStore) CompareAndSwap(ctx context.Context, key string, expect uint64, value []byte) (uint64, error) {
	if !u.Lose {
		return u.Store.CompareAndSwap(ctx, key, expect, value)
	}
	u.Lose = false
	if u.Commit {
		_, _ = u.Store.CompareAndSwap(ctx, key, expect, value)
	}
	return 0, consensus.ErrUnknownOutcome
}
