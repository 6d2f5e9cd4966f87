package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	leaseMargin = 100 * time.Millisecond // a move is cancelled this long before its lease ends
	shortest    = 500 * time.Millisecond // a move with less time is not started
	// A move that needs a lease waits until the voters have extended it to longLease, for voterTime
	// at most. It then uses the time that the lease has.
	longLease     = 4 * time.Second
	voterTime     = 300 * time.Millisecond
	renewInterval = time.Second // between two extensions of the lease while a program runs
	// sureTime is the age up to which a takeover needs no confirmation. After a stall, this process
	// learns of it late.
	sureTime = 2 * time.Second
	lateTime = time.Second // how long an unresponsive successor is retried
)

// errNotHeld refuses a move on a node that has stepped down or is fenced.
var errNotHeld = &provider.Error{Kind: provider.Busy, Words: "this node no longer holds it, or its lease has expired"}

// move has the providers move addresses in parallel, and reports the result to the Machine.
func (s *Service) move(ctx context.Context, cancel context.CancelFunc, u *unit, a *reassign.Move) {
	defer cancel()
	began := time.Now()
	err := s.write(ctx, u, a)
	s.mu.Lock()
	u.machine.Moved(s.now(), a.ID, err)
	again := err != nil && u.moveErr != nil && u.moveErr.Error() == err.Error()
	if u.moveErr = err; err == nil {
		u.done++
		u.denied = nil
	} else if u.failed++; a.Member == "" && ctx.Err() == nil && u.machine.Unable() {
		// and was not cancelled
		u.denied, u.deniedUntil = err, time.Now().Add(deniedTime)
	}
	s.mu.Unlock()
	s.wakeUp()
	to := "here"
	if a.Member != "" {
		to = "to " + a.Member
	}
	var labels []string
	for _, address := range a.Addresses {
		labels = append(labels, u.label(address))
	}
	text := fmt.Sprintf("%s moves %s (%s)", strings.Join(labels, ", "), to, a.Why)
	if again {
		return // report a lasting outage of the API only once
	}
	if errors.Is(err, errNotHeld) {
		return // the provider was not asked
	}
	if err != nil {
		s.log.Warn("the provider did not move an address", "instance", u.name, "addresses", a.Addresses, "to", to, "err", err)
		s.host.Event(reasoncode.CloudMoveFailed, u.name, fmt.Sprintf("cannot move %s %s: %v", strings.Join(labels, ", "), to, err))
		return
	}
	s.host.Event(reasoncode.CloudMoved, u.name, fmt.Sprintf("%s: moved by the provider after %s", text, time.Since(began).Round(time.Millisecond)))
}

// call is a request to one backend, and its result.
type call struct {
	backend   *backend
	target    provider.Target
	addresses []netip.Addr
	found     []provider.Place   // by a Read
	tested    []provider.Finding // by a Probe
	err       error
}

// calls groups the addresses into one call for each backend and target.
func (s *Service) calls(u *unit, addresses []netip.Addr, to provider.Target) []call {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []call
	for _, a := range addresses {
		k := u.partOf(a)
		backend, target := u.parts[k].backend, u.targetOf(k, to)
		at := slices.IndexFunc(out, func(c call) bool { return c.backend == backend && c.target == target })
		if at < 0 {
			at, out = len(out), append(out, call{backend: backend, target: target})
		}
		out[at].addresses = append(out[at].addresses, a)
	}
	return out
}

func (s *Service) readBy(ctx context.Context, c call) call {
	ctx, cancel := context.WithTimeout(ctx, c.backend.readTimeout())
	defer cancel()
	c.err = s.withProvider(c.backend, func(p provider.Provider) (err error) {
		c.found, err = p.Read(ctx, c.addresses)
		return err
	})
	return c
}

func (s *Service) write(ctx context.Context, u *unit, a *reassign.Move) error {
	for k := range u.parts {
		if err := u.parts[k].ownAddressError(); err != nil {
			return err
		}
	}
	calls := s.calls(u, a.Addresses, a.To)
	if slices.ContainsFunc(calls, func(c call) bool { return c.target == "" }) {
		return &provider.Error{Kind: provider.Unreached, Words: "the provider's ID is unknown for " + cmp.Or(a.Member, "this node")}
	}
	for until := time.Now().Add(lateTime); a.Member != "" && s.availabilityOf(ctx, a.Member) != available; {
		if time.Now().After(until) || !clock.Wait(ctx, lateTime/10) {
			return &provider.Error{Kind: provider.Unreached, Words: a.Member + " is unreachable"}
		}
	}
	if a.Member != "" {
		if err := s.reachable(ctx, calls); err != nil {
			return err
		}
		if err := s.nominate(ctx, u); hasStatus(err, http.StatusConflict) {
			return &provider.Error{Kind: provider.Refused, Err: err}
		}
		s.beginOverlap(ctx, u, a.Member)
	}
	var lease time.Time // zero if no lease is needed
	if !a.Sure || u.isLeased() {
		var err error
		if lease, err = s.held(ctx, u); err != nil {
			return err
		}
	}
	if !lease.IsZero() && time.Until(lease) <= 0 {
		return errNotHeld
	}
	if !lease.IsZero() && time.Until(lease) < shortest {
		return &provider.Error{Kind: provider.Busy, Words: "the lease expires too soon for a provider call, and no majority of the voters extends it"}
	}
	return provider.Join(host.Parallel(calls, func(c call) error {
		ctx, cancel := context.WithTimeout(ctx, c.backend.moveTimeout())
		defer cancel()
		if !lease.IsZero() {
			if c.backend.of.Command != nil {
				ctx, cancel = s.whileLeased(ctx, u, lease)
			} else { // the kernel enforces the deadline of a request, even if this process stalls
				ctx, cancel = context.WithDeadline(ctx, lease)
			}
			defer cancel()
		}
		return s.withProvider(c.backend, func(p provider.Provider) error { return p.Move(ctx, c.addresses, c.target) })
	})...)
}

// reachable verifies that the APIs reply before a planned move. A request that gets no
// reply might have been carried out, and would leave the move in doubt until its deadline. A
// program may be too slow for an extra run, and reports by its exit code whether it sent anything.
func (s *Service) reachable(ctx context.Context, calls []call) error {
	return cmp.Or(host.Parallel(calls, func(c call) error {
		if c.backend.of.Command != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, c.backend.readTimeout())
		defer cancel()
		err := s.withProvider(c.backend, func(p provider.Provider) error { return p.Ready(ctx) })
		e := provider.As(err, false)
		if e == nil || e.Kind != provider.Unreached {
			return nil
		}
		return &provider.Error{Kind: provider.Unreached, Words: "its API is unreachable from this node (" + err.Error() + ")", IsServerError: e.IsServerError, Err: err}
	})...)
}

// whileLeased returns a context that ends before the unit's lease does, and keeps extending the
// lease until then. The end of the fence lifts that limit.
func (s *Service) whileLeased(ctx context.Context, u *unit, lease time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	expiry := time.AfterFunc(time.Until(lease), cancel)
	go func() {
		defer expiry.Stop()
		for clock.Wait(ctx, min(renewInterval, time.Until(lease)/2)) && u.isLeased() {
			if next, err := s.held(ctx, u); err == nil && next.After(lease) {
				lease = next
				expiry.Reset(time.Until(lease))
			} else if !clock.Wait(ctx, voterTime) {
				return
			}
		}
	}()
	return ctx, cancel
}

// held has the vrrp process confirm that this node holds the unit, which it may have lost during a
// stall. Under the quorum policy it also extends the leases, and returns their end, which no move
// may outlast.
func (s *Service) held(ctx context.Context, u *unit) (lease time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	began := time.Now()
	for pause := time.Millisecond; ; pause = backoff.Double(pause, backoff.Unlimited) {
		var leased []string
		if u.isLeased() {
			leased = xslices.Map(u.parts, func(p part) string { return p.Instance.Instance })
		}
		asked := time.Now()
		snap, err := s.set.Prolong(ctx, leased...)
		if err != nil {
			return lease, &provider.Error{Kind: provider.Busy, Words: "the vrrp process does not confirm that this node still holds it", Err: err}
		}
		lease = time.Time{}
		for _, p := range u.parts {
			i := snap.Named(p.Instance.Instance)
			if i == nil || !i.IsMaster() {
				return lease, errNotHeld
			}
			promised := time.Duration(max(cmp.Or(i.PromisedMS, i.LeaseMS), 0)) * time.Millisecond
			if until := asked.Add(promised - leaseMargin); len(leased) > 0 && (lease.IsZero() || until.Before(lease)) {
				lease = until
			}
		}
		if len(leased) == 0 || lease.Sub(asked) >= longLease || time.Since(began) >= voterTime {
			return lease, nil
		}
		clock.Wait(ctx, pause)
	}
}

// read queries where the addresses are, and reports the result to the Machine. If this node cannot
// reach the provider, it asks another node, but it prefers its own view, which is the most current.
func (s *Service) read(u *unit, id int) {
	s.mu.Lock()
	refused := u.denied != nil
	s.mu.Unlock()
	var places []provider.Place
	err := errNobody
	if refused {
		places, err = s.readElsewhere(u)
	}
	if err != nil {
		places, err = s.readHere(u)
	}
	if err != nil && !refused && !provider.As(err, false).Undone {
		// only this node learns of a failed move
		if others, none := s.readElsewhere(u); none == nil {
			places, err = others, nil
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u.machine.Found(s.now(), id, places, err)
	s.wakeUp()
}

func (s *Service) readHere(u *unit) (places []provider.Place, err error) {
	var addresses []netip.Addr
	for _, p := range u.parts {
		addresses = append(addresses, p.Addresses...)
	}
	calls := host.Parallel(s.calls(u, addresses, here), func(c call) call { return s.readBy(s.life, c) })
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range calls {
		if c.err != nil {
			return nil, c.err
		}
		for _, p := range c.found {
			if k := u.partOf(p.Address); k >= 0 {
				p.At = u.nameOf(k, p.At)
				p.Known = p.Known && !u.perhaps(k, p.At)
				places = append(places, p)
			}
		}
	}
	return places, nil
}

// the route on which nodes query the provider for each other
const placesPath = "/v1/node/cloud/places"

// placesOrder asks where the provider has the addresses that move with an instance. The reply uses
// node names for members.
type placesOrder struct {
	Instance string `json:"instance"`
}

// Orders registers the routes that other nodes call.
func (s *Service) Orders(mux *http.ServeMux) {
	mux.HandleFunc("POST "+overlapPath, s.serveOverlap)
	mux.HandleFunc("POST "+nominatePath, s.serveNomination)
	mux.HandleFunc("GET "+statePath, s.serveState)
	mux.HandleFunc("POST "+placesPath, func(w http.ResponseWriter, r *http.Request) {
		var order placesOrder
		if !host.ReadLenient(w, r, &order) {
			return
		}
		s.mu.Lock()
		u, node := s.unitOf(order.Instance), s.node
		s.mu.Unlock()
		if u == nil {
			host.Refuse(w, http.StatusNotFound, errors.New("no provider moves "+order.Instance+" on "+node))
			return
		}
		places, err := s.readHere(u)
		if err != nil {
			host.Refuse(w, http.StatusBadGateway, err)
			return
		}
		for n := range places {
			if places[n].At == here {
				places[n].At = provider.Target(node)
			}
		}
		host.ReplyCompact(w, http.StatusOK, places)
	})
}

var errNobody = errors.New("no other node can reach the provider")

func (s *Service) readElsewhere(u *unit) ([]provider.Place, error) {
	timeout := time.Duration(0)
	for _, p := range u.parts {
		timeout = max(timeout, p.backend.readTimeout())
	}
	ctx, cancel := context.WithTimeout(s.life, timeout)
	defer cancel()
	s.mu.Lock()
	members := slices.DeleteFunc(slices.SortedFunc(maps.Values(u.members), func(a, b *member) int { return strings.Compare(a.Name, b.Name) }), func(m *member) bool { return !m.Ready })
	s.mu.Unlock()
	for _, m := range members {
		if !s.lives(ctx, m.Name) {
			continue // it would use up the timeout
		}
		var places []provider.Place
		if err := s.host.Call(ctx, m.Name, placesPath, placesOrder{u.parts[0].Instance.Instance}, &places); err != nil {
			continue
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for n := range places {
			p := &places[n]
			k := u.partOf(p.Address)
			if k < 0 {
				p.Known = false
				continue
			}
			switch self := u.parts[k].backend.self; {
			case string(p.At) == s.node, self != "" && p.At == "/"+self:
				p.At = here
			default:
				p.Known = p.Known && !u.perhaps(k, p.At)
			}
		}
		return places, nil
	}
	return nil, errNobody
}

// lives pings a node, because gossip is slow to notice a death.
func (s *Service) lives(ctx context.Context, node string) bool {
	_, err := s.report(ctx, node)
	return err == nil
}

func (s *Service) report(ctx context.Context, node string) (there status.Node, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	err = s.host.Call(ctx, node, "/v1/node", nil, &there)
	return there, err
}

// availability says whether another node can take over now.
type availability int

const (
	available   availability = iota
	unreachable              // it or its vrrp process does not reply, which may pass
	stopping                 // its daemon is shutting down
)

// availabilityOf queries a node.
func (s *Service) availabilityOf(ctx context.Context, node string) availability {
	there, err := s.report(ctx, node)
	return availabilityBy(&there, err)
}

// availabilityBy judges a node's reply. A slow vrrp process counts if its last snapshot is recent.
func availabilityBy(there *status.Node, err error) availability {
	isStalled := there.VRRPSilent && there.Clock.Sub(there.AsOf) >= lateTime/2
	switch {
	case err != nil || isStalled:
		return unreachable
	case slices.ContainsFunc(there.Instances, func(i ipc.InstanceStatus) bool { return i.RouterState() == ipc.Stopped }):
		return stopping
	}
	return available
}
