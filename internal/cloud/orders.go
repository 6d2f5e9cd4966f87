package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// Give moves the held instances to another node, or to the successor if to is empty. Each resigns
// as soon as its provider has switched. It returns when all have moved, or with the errors of those
// that stay.
func (s *Service) Give(ctx context.Context, instances []string, to string) error {
	return s.giveAll(ctx, instances, request{to: to})
}

// Force is like Give with a named node, but the instances resign even if their provider fails.
func (s *Service) Force(ctx context.Context, instances []string, to string) error {
	return s.giveAll(ctx, instances, request{to: to, isForced: true})
}

// request describes a planned move.
type request struct {
	to       string // empty for the best member
	isForced bool
	refused  []string // the members that the provider has refused
}

func (s *Service) giveAll(ctx context.Context, instances []string, want request) error {
	s.turn() // this node may have only just become the holder
	s.mu.Lock()
	units := slices.DeleteFunc(slices.Clone(s.units), func(u *unit) bool {
		return !u.holds || !slices.ContainsFunc(u.parts, func(p part) bool { return slices.Contains(instances, p.Instance.Instance) })
	})
	s.mu.Unlock()
	return errors.Join(host.Parallel(units, func(u *unit) error { return s.give(ctx, u, want) })...)
}

// candidateTime is how long a planned move waits for a member that can get the addresses.
const candidateTime = 3 * time.Second

// give moves one unit. If the caller names no node and the provider refuses the successor, it tries
// the next one.
func (s *Service) give(ctx context.Context, u *unit, want request) error {
	var first error
	for {
		tried, err := s.giveOnce(ctx, u, &want)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
		if want.to != "" || tried == "" || !Refused(err) {
			return first
		}
		want.refused = append(want.refused, tried)
	}
}

// Refused reports whether a provider has rejected a planned move in a way that may depend on its
// target.
func Refused(err error) bool {
	e, ok := errors.AsType[*provider.Error](err)
	return ok && (e.Kind == provider.Refused || e.Kind == provider.Misplaced || e.Kind == provider.Denied)
}

// giveOnce makes one attempt, and returns its target if it got as far as the provider.
func (s *Service) giveOnce(ctx context.Context, u *unit, want *request) (tried string, err error) {
	gone := make(chan error, 1)
	for until := time.Now().Add(candidateTime); ; s.turn() {
		isLate := time.Now().After(until)
		to, mayWait, err := s.choose(ctx, u, want, isLate)
		if err == nil {
			err = s.begin(u, to, want, gone)
		}
		if err == nil {
			tried = to.Name
			break
		}
		if s.hasReleased(u) {
			return "", nil
		}
		if errors.Is(err, reassign.ErrMoves) && want.to == "" {
			isLate = false // wait for the running move, which may succeed or fail
		}
		if isLate || !mayWait || errors.Is(err, errReplaced) || !clock.Wait(ctx, candidateTime/30) {
			return "", err
		}
	}
	s.wakeUp()
	if err := s.await(ctx, u, gone); err != nil {
		return tried, fmt.Errorf("%s stays here, because the provider does not move it: %w", u.name, err)
	}
	return tried, nil
}

func (s *Service) hasReleased(u *unit) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !u.holds
}

func (s *Service) begin(u *unit, to *member, want *request, gone chan error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.units, u) { // a replaced unit would never report the result
		return fmt.Errorf("%s stays here: %w", u.name, errReplaced)
	}
	give := u.machine.Give
	if want.isForced {
		give = u.machine.Force
	}
	if err := give(s.now(), &to.Member); err != nil {
		return fmt.Errorf("the provider was not asked to move %s: %w", u.name, err)
	}
	u.members[to.Name] = to
	u.waiters = append(u.waiters, gone)
	return nil
}

// await waits for the result of a planned move, which continues even if ctx ends.
func (s *Service) await(ctx context.Context, u *unit, gone chan error) error {
	select {
	case err := <-gone:
		return err
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	at := slices.Index(u.waiters, gone)
	if at < 0 {
		return <-gone // the result has just arrived
	}
	u.waiters = slices.Delete(u.waiters, at, at+1)
	return errors.New("the provider has not switched in time")
}

// Overrides bars a newcomer from addresses that another machine serves. It also lowers the priority of a
// backup if the addresses cannot be moved here but can to another node.
func (s *Service) Overrides() host.OverrideFunc {
	return func(i *ipc.InstanceStatus) host.Override {
		s.mu.Lock()
		defer s.mu.Unlock()
		u := s.unitOf(i.Name)
		if u == nil {
			return host.Override{}
		}
		if u.newcomer.verdict == reassign.Wait {
			return host.Override{Barred: barred, Cause: barred}
		}
		if err := u.leaves(); err != nil && !i.IsMaster() {
			return host.Leave(i, "provider: "+err.Error())
		}
		return host.Override{}
	}
}

// Moves reports whether a cloud provider moves the instance's addresses.
func (s *Service) Moves(instance string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unitOf(instance) != nil
}

func (s *Service) unitOf(instance string) *unit {
	for _, u := range s.units {
		if slices.ContainsFunc(u.parts, func(p part) bool { return p.Instance.Instance == instance }) {
			return u
		}
	}
	return nil
}
