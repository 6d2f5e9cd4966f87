package cloud

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// The defaults of cloud_poll_interval, cloud_read_timeout and cloud_move_timeout. A program gets
// longer, because the providers' tools take seconds to start and may wait for the switch.
const (
	pollInterval    = 30 * time.Second
	readTime        = 5 * time.Second
	writeTime       = 5 * time.Second
	programReadTime = 20 * time.Second
	programMoveTime = 60 * time.Second
)

func (w *backend) readTimeout() time.Duration {
	if w.of.Command != nil {
		return cmp.Or(w.of.ReadTimeout, programReadTime)
	}
	return cmp.Or(w.of.ReadTimeout, readTime)
}

func (w *backend) moveTimeout() time.Duration {
	if w.of.Command != nil {
		return cmp.Or(w.of.MoveTimeout, programMoveTime)
	}
	return cmp.Or(w.of.MoveTimeout, writeTime)
}

// timing returns the provider's timing with the configured poll interval. The caller holds the
// Service's mutex.
func (w *backend) timing() (t provider.Timing) {
	if p, ok := w.provider.(provider.Timed); ok {
		t = p.Timing()
	}
	t.Interval = cmp.Or(w.of.PollInterval, t.Interval, pollInterval)
	return t
}

// prepare checks regularly whether addresses could move to this node, which also keeps the
// credentials fresh.
func (s *Service) prepare(ctx context.Context, w *backend) {
	for failures := 0; ; {
		s.mu.Lock()
		generation := s.generation
		s.mu.Unlock()
		p, err := s.ready(ctx, w)
		if err == nil {
			s.check(ctx, w, p)
		}
		if ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		wait, e := w.timing().Interval, provider.As(err, false)
		if failures++; e == nil {
			failures = 0
			s.reached(w)
		} else {
			const maxRetryDelay = 4096 * time.Second
			wait = backoff.Delay(time.Second, min(wait, maxRetryDelay), failures)
			wait = max(wait, min(e.Pause, 5*time.Minute))
		}
		if e != nil && e.Kind == provider.Throttled && w.self != "" && w.err == nil {
			err = nil // the API replies, and may have another limit for moves
		}
		if w.err == nil {
			w.since = time.Now()
		}
		news := !w.tried || (w.err == nil) != (err == nil)
		w.err, w.tried = err, true
		w.checked = generation
		s.mu.Unlock()
		if failures == 2 {
			s.log.Warn("this node cannot reach the provider that moves its addresses", "provider", w.kind, "interface", w.dev, "err", e)
		}
		if s.wakeUp(); news {
			s.publish()
		}
		select {
		case <-ctx.Done():
			return
		case <-w.reloaded:
		case <-time.After(wait):
		}
	}
}

// ready creates the provider, fetches this node's ID, and validates the credentials.
func (s *Service) ready(ctx context.Context, w *backend) (p provider.Provider, err error) {
	s.mu.Lock()
	p, self := w.provider, w.self
	s.mu.Unlock()
	if p == nil {
		if p, err = s.set.Open(&w.of); err != nil {
			return nil, &provider.Error{Kind: provider.Misplaced, Words: err.Error(), Err: err}
		}
		s.mu.Lock()
		w.provider = p
		s.mu.Unlock()
	}
	timeout := max(w.readTimeout(), 2*readTime) // a login takes several requests
	if self == "" || w.of.Dev != "" || s.ambiguous(w) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if self, err = p.Self(ctx); err != nil {
			return nil, err
		}
		s.mu.Lock()
		w.self = self // enough for a new holder to move addresses
		s.mu.Unlock()
		s.wakeUp()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return p, p.Ready(ctx)
}

// check asks the provider which instances could not move to this node, and whether a missing
// permission has been granted.
func (s *Service) check(ctx context.Context, w *backend, p provider.Provider) {
	s.mu.Lock()
	units, previous := slices.Clone(s.units), w.unfit
	s.mu.Unlock()
	unfit := map[string]error{}
	for _, u := range units {
		for _, part := range u.parts {
			if part.backend != w {
				continue
			}
			ctx, cancel := context.WithTimeout(ctx, 2*w.readTimeout())
			s.checkGranted(ctx, u, p)
			var err error
			if c, ok := p.(provider.Checker); ok {
				err = c.Check(ctx, part.Addresses)
			}
			cancel()
			name := part.Instance.Instance
			if e := provider.As(err, false); e != nil && (e.Transient() || e.Kind == provider.Unreached) {
				err = previous[name] // the check itself has failed
			}
			if err != nil {
				unfit[name] = err
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w.unfit = unfit
}

func (s *Service) checkGranted(ctx context.Context, u *unit, p provider.Provider) {
	s.mu.Lock()
	denied := provider.As(u.denied, true)
	s.mu.Unlock()
	if g, ok := p.(provider.Granter); ok && denied != nil && denied.Kind == provider.Denied && g.Granted(ctx, denied) {
		s.mu.Lock()
		defer s.mu.Unlock()
		u.denied = nil
	}
}

// reached is called when the provider is reachable with valid credentials. It retries moves that
// failed for lack of either. A holder also retries other failed moves, to learn when they are fixed.
func (s *Service) reached(w *backend) {
	for _, u := range s.units {
		if !u.uses(w) {
			continue
		}
		if w.err != nil {
			u.machine.Again()
		}
		if u.refusal() == nil {
			continue
		}
		if kind := provider.As(u.denied, true).Kind; kind == provider.Unreached || kind == provider.Expired {
			u.denied = nil
		} else {
			u.machine.Reassert(s.now())
		}
	}
}
