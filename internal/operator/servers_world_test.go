package operator

import (
	"context"
	"slices"
	"sync"
	"time"
)

// servers are the real servers on a node.
type servers struct {
	mu      sync.Mutex
	has     []string
	drained []string
	err     error  // returned by every call
	full    func() // called at the start of Drain
}

// fail makes drains return err, after calling full unless that is nil.
func (s *servers) fail(err error, full func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.full = err, full
}

func (s *servers) Has(a string) bool { return slices.Contains(s.has, a) }

func (s *servers) CheckDrain(context.Context, []string) error { return nil }

func (s *servers) Drain(_ context.Context, list []string, _ time.Duration, _ bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full != nil {
		s.full()
	}
	if s.err == nil {
		s.drained = append(s.drained, list...)
	}
	return s.err
}

func (s *servers) Undrain(_ context.Context, list []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.drained = slices.DeleteFunc(s.drained, func(a string) bool { return slices.Contains(list, a) })
	}
	return s.err
}
