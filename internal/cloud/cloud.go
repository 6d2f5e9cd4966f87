package cloud

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/cloud/traffic"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Settings are the service's dependencies.
type Settings struct {
	Log *slog.Logger
	// Node returns this node's name, and RequestSnapshot asks the vrrp process for a snapshot without
	// waiting. Only the functions of Subscriptions need them.
	Node            func() string
	RequestSnapshot func()
	// returns the last snapshot of the vrrp process, and a channel that is closed by the next one
	Last func() (ipc.Snapshot, <-chan struct{})
	// Prolong extends the leases of some instances as far as possible, and returns a fresh
	// snapshot. If nil, the host's snapshot is used and no lease is extended.
	Prolong    func(ctx context.Context, instances ...string) (ipc.Snapshot, error)
	Maintained func() bool
	// Overlap passes a request to the vrrp process. If nil, this node accepts no traffic as a backup.
	Overlap func(context.Context, *ipc.Overlap) error
	// Assign tells the vrrp process where the provider has a master's addresses. It may be nil.
	Assign  func(context.Context, *ipc.Assignment) error
	Company func() Company // nil for a node without a cluster
	// Ping reports whether a member replies to a direct probe. It may be nil.
	Ping func(*mesh.Node) bool
	// Arrives and Answers observe the network; nil for the functions of package traffic.
	Arrives func(context.Context, traffic.Clients) (bool, error)
	Answers func(ctx context.Context, to netip.AddrPort, dev string) bool
	Scripts *script.Executor
	Open    func(*Instance) (provider.Provider, error) // creates a provider; nil for the default
}

// Instance is a cloud_address of the active configuration.
type Instance struct {
	settings.Cloud
	Command *script.Command // the resolved program of exec
}

// Service moves addresses. Without an Instance it is idle and contacts no provider.
type Service struct {
	host  host.Host
	set   Settings
	log   *slog.Logger
	began time.Time

	mu       sync.Mutex // never held while blocking
	node     string
	units    []*unit
	backends []*backend
	surveyed map[string]bool // the members that have just been queried for locations
	hasMet   bool            // this process has met another node, or has been a cluster by itself
	ping     pairPing
	// generation counts the calls of Apply.
	generation uint64

	wake wakeup.Bell
	life context.Context
	end  context.CancelFunc
	done chan struct{} // nil: not started
	busy sync.WaitGroup
}

// New returns the service, without any instances yet.
func New(h host.Host, set Settings) *Service {
	set.Log = cmp.Or(set.Log, slog.New(slog.DiscardHandler))
	if set.Maintained == nil {
		set.Maintained = func() bool { return false }
	}
	if set.Prolong == nil {
		set.Prolong = func(ctx context.Context, _ ...string) (ipc.Snapshot, error) { return h.Snapshot(ctx) }
	}
	if set.Company == nil {
		set.Company = func() Company { return Company{} }
	}
	if set.Arrives == nil {
		set.Arrives = traffic.Arrives
	}
	if set.Answers == nil {
		set.Answers = traffic.Answers
	}
	s := &Service{host: h, set: set, log: set.Log, began: time.Now(), wake: wakeup.New(), surveyed: map[string]bool{}}
	if s.set.Open == nil {
		s.set.Open = s.open
	}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Close ends the service. Addresses stay where they are.
func (s *Service) Close() {
	s.end()
	s.mu.Lock()
	done := s.done
	s.mu.Unlock()
	if done != nil {
		<-done
	}
	ended := make(chan struct{})
	go func() {
		s.busy.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(time.Second): // a program that is blocked on a disk cannot be killed
	}
}

// Apply activates a configuration. Unchanged units and backends keep running.
func (s *Service) Apply(node string, all []Instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.units
	if s.node != node {
		previous = nil
	}
	s.node = node
	s.generation++
	var backends []*backend
	backendOf := func(i *Instance) *backend {
		for _, w := range backends {
			if w.serves(i) {
				return w
			}
		}
		if at := slices.IndexFunc(s.backends, func(w *backend) bool { return w.serves(i) }); at >= 0 {
			backends = append(backends, s.backends[at])
		} else {
			backends = append(backends, s.newBackend(i))
		}
		return backends[len(backends)-1]
	}
	s.units = nil
	var added []*unit
	for _, parts := range together(all) {
		u := newUnit(parts, backendOf)
		if at := slices.IndexFunc(previous, u.same); at >= 0 {
			u = previous[at]
			u.setPolicy(parts)
			u.denied = nil // the operator may have fixed it
			previous = slices.Delete(slices.Clone(previous), at, at+1)
		} else { // the previous unit may have been moving the addresses away
			u.seen = slices.ContainsFunc(previous, func(o *unit) bool { return o.holds && o.name == u.name })
			u.generation = s.generation
			u.inherit(previous)
			added = append(added, u)
		}
		s.units = append(s.units, u)
	}
	for _, u := range previous {
		u.cut()
		u.answer(errReplaced)
		s.host.Alarm(u.alarm(), nil)
	}
	for _, w := range s.backends {
		if !slices.Contains(backends, w) {
			w.end()
			continue
		}
		if r, ok := w.provider.(provider.Resetter); ok {
			r.Reset()
		}
		if w.err != nil || len(w.unfit) > 0 || slices.ContainsFunc(added, func(u *unit) bool { return u.uses(w) }) {
			w.reloaded.Ring()
		}
	}
	s.backends = backends
	if s.done == nil && len(s.units) > 0 {
		s.done = make(chan struct{})
		go s.run()
	}
	s.wakeUp()
}

// together groups the instances by sync group, whose members move together.
func together(all []Instance) [][]Instance {
	var out [][]Instance
	for _, i := range all {
		at := slices.IndexFunc(out, func(g []Instance) bool { return g[0].Instance == i.Instance || i.Group != "" && g[0].Group == i.Group })
		if at < 0 {
			at, out = len(out), append(out, nil)
		}
		out[at] = append(out[at], i)
	}
	return out
}

// Changed takes a state change as soon as the vrrp process reports it, ahead of the next snapshot.
func (s *Service) Changed(c *ipc.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := s.unitOf(c.Name); u != nil && c.Kind == ipc.Instance && u.parts[0].Instance.Instance == c.Name {
		u.lastChange = *c
		s.wakeUp()
	}
}

// Challenged reports that another node has advertised an instance that this node holds. The service
// then checks where the provider has its addresses.
func (s *Service) Challenged(instance string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := s.unitOf(instance); u != nil {
		u.challengedAt = time.Now()
		u.machine.Recheck(s.now())
		s.wakeUp()
	}
}

func (s *Service) wakeUp() { s.wake.Ring() }

// now is the Machines' monotonic clock.
func (s *Service) now() time.Duration { return time.Since(s.began) + time.Second }

const idle = time.Second // maximum time between two turns, because gossip is polled

func (s *Service) run() {
	defer close(s.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wait, news := s.turn()
		timer.Reset(wait)
		select {
		case <-s.life.Done():
			return
		case <-news:
		case <-s.wake:
		case <-timer.C:
		}
	}
}

// turn updates each Machine and carries out its actions. It returns when to run again.
func (s *Service) turn() (next time.Duration, news <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	snap, news := s.set.Last()
	if len(s.units) == 0 {
		return time.Hour, news
	}
	members, paused := s.host.Members(), s.set.Maintained()
	company := s.set.Company()
	s.hasMet = s.hasMet || len(members) > 0 || company.Quorum
	isPeerOverdue := s.pingPeer(members)
	next = idle
	for _, u := range s.units {
		now := s.now()
		u.machine.Pause(paused)
		u.machine.Standing(now, company.standing())
		if u.learn(members) {
			u.machine.Recheck(now)
		}
		if u.hear(now, members, company.Left) {
			u.machine.PollSoon(now)
		}
		u.forgetAbsent()
		if i := snap.Named(u.parts[0].Instance.Instance); i != nil {
			holds := u.state(&snap, i)
			s.admit(u, now, i, holds, company)
			u.watch(now, &snap, i, holds && u.newcomer.verdict == reassign.Proceed)
		}
		if last, unable := u.leaves() != nil, u.unable() != nil; last != u.last || unable != u.wasUnable {
			u.last, u.wasUnable = last, unable
			s.busy.Go(s.publish)
		}
		for _, a := range u.machine.Flush(now) {
			s.do(u, a)
		}
		s.survey(u)
		s.updateNominations(u)
		s.renewOverlap(u)
		s.watchTraffic(u, now, isPeerOverdue)
		s.shareAssignment(u, now)
		if u.holds && len(members) == 1 && !u.isLeased() {
			next = min(next, pairTurn)
		}
		if at, ok := u.machine.Deadline(); ok {
			next = min(next, max(at-now, time.Millisecond))
		}
		s.updateAlarm(u, now)
	}
	return next, news
}

// do carries out an action. Slow ones get their own goroutine.
func (s *Service) do(u *unit, a reassign.Action) {
	switch a := a.(type) {
	case *reassign.Move:
		a.Sure = a.Sure && time.Since(u.since).Abs() < sureTime
		ctx, cancel := context.WithCancel(s.life)
		u.cut = cancel
		s.busy.Go(func() { s.move(ctx, cancel, u, a) })
	case *reassign.Stop:
		u.cut()
	case *reassign.Read:
		s.busy.Go(func() { s.read(u, a.ID) })
	case *reassign.Yield:
		u.overlapped = u.overlapped && a.Planned
		lag := u.lag(a)
		s.busy.Go(func() {
			if lag == 0 || clock.Wait(s.life, lag) && s.handsOver(u, a.To) {
				s.resign(u, a)
			}
		})
	case *reassign.Kept:
		s.log.Warn("an address stays here, because it cannot be moved to the preferred node", "instance", u.name, "node", a.To, "err", a.Err)
		s.busy.Go(func() {
			s.host.Event(reasoncode.CloudHandoverFailed, u.name, "stays here, and does not move to "+a.To+": "+a.Err.Error())
		})
		s.busy.Go(func() { _ = s.nominate(s.life, u) }) // withdraws the nomination
		u.answer(a.Err)
	}
}
