package operator

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Settings are the Operator's dependencies. Log and Now may be nil.
type Settings struct {
	WriteFile func(path string, text []byte) error // saves the state; nil for the real disk
	Log       *slog.Logger
	Servers   Servers // load balancing
	// Maintenance is kept current for other services. It may be nil.
	Maintenance *MaintenanceFlag
	// Give has the cloud providers move this node's instances to another node, or to any successor
	// if to is empty. Each instance resigns once its provider has switched.
	Give func(ctx context.Context, instances []string, to string) error
	// Force is like Give, but the instances resign even if their provider fails.
	Force func(ctx context.Context, instances []string, to string) error
	// Refused reports whether an error of Give may depend on the target. Overlapped reports whether
	// the successor accepted traffic during an instance's last move. Both may be nil.
	Refused    func(error) bool
	Overlapped func(instance string) bool
	// Last returns the last snapshot of the vrrp process, and a channel that is closed by the next
	// one. Every state change sends a snapshot.
	Last func() (ipc.Snapshot, <-chan struct{})
	Fail func(*ipc.Fail) // makes this node's vrrp process fail, for a drill
	// Open is lan.Client.Open.
	Open func(*ipc.InstanceStatus, ...*ipc.InstanceStatus) (lan.Prober, netip.Addr, error)
	Now  func() clock.Time
	// WithScripts adds the details of scripts to the checks of instances. It may be nil.
	WithScripts func([]ipc.InstanceStatus) []ipc.InstanceStatus
	// IsShared reports whether this node and another have seen each other on a LAN without adverts, and
	// this node's port there is not known to be dead. It may be nil.
	IsShared func(lan.LAN) bool
	// EndStartupDelay makes this node's instances listen to adverts now.
	EndStartupDelay func()
	// Peer returns the name of the other voter of a pair, or "". IsRemoved reports whether a node is known
	// to be no member any more. Both may be nil.
	Peer      func() string
	IsRemoved func(node string) bool
}

// Servers drains real servers during a maintenance.
type Servers interface {
	Has(address string) bool
	// CheckDrain fails if a virtual server has no other healthy servers. They must exist.
	CheckDrain(ctx context.Context, addresses []string) error
	// Drain sets their weight to 0 on all nodes for the limit, or until Undrain if that is 0. Without
	// force it repeats CheckDrain. After an error they keep their weight.
	Drain(ctx context.Context, addresses []string, limit time.Duration, force bool) error
	// Undrain restores their weight. A server that is not drained is not an error.
	Undrain(ctx context.Context, addresses []string) error
}

// Operator carries out failovers, drills and maintenance. It is safe for concurrent use.
type Operator struct {
	host host.Host
	set  Settings
	log  *slog.Logger

	writing    sync.Mutex // serialises changes of the state
	delivering sync.Mutex // held while the deferred order is changed or sent
	// requests counts the commands and orders that are being carried out.
	requests atomic.Int32
	// movedAt is when the last failover or drill ended; nil before the first.
	movedAt atomic.Pointer[time.Time]

	mu        sync.Mutex // never held while blocking
	node      string
	file      string           // empty before Open
	spareFile string           // see save
	saveErr   error            // why file is outdated; nil if it is not
	state     state            // its maps are replaced, never modified
	shown     state            // the state that Overrides uses
	aside     map[string]aside // by instance
	rivals    rivals
	plans     map[string]planned // the results of dry runs, by ID

	wake wakeup.Bell
	life context.Context
	end  context.CancelFunc
	done chan struct{}
}

// New returns an Operator without overrides. Open loads those of the previous run.
func New(h host.Host, set Settings) *Operator {
	if set.WriteFile == nil {
		set.WriteFile = atomicfile.WriteEvenIfFull
	}
	set.Log = cmp.Or(set.Log, slog.New(slog.DiscardHandler))
	set.Maintenance = cmp.Or(set.Maintenance, new(MaintenanceFlag))
	if set.Peer == nil {
		set.Peer = func() string { return "" }
		set.IsRemoved = func(string) bool { return false }
	}
	if set.Now == nil {
		set.Now = clock.Now
	}
	o := &Operator{
		host: h, set: set, log: set.Log, aside: map[string]aside{}, rivals: rivals{nodes: map[string]mesh.Node{}}, plans: map[string]planned{},
		wake: wakeup.New(), done: make(chan struct{}),
	}
	o.life, o.end = context.WithCancel(context.Background())
	go o.run()
	return o
}

// Close stops the service. Its overrides stay on disk.
func (o *Operator) Close() {
	o.end()
	<-o.done
}

// moveBackDelay is how long `keepmesh drill` may take between its two requests, in which it reads the status.
const moveBackDelay = 2 * time.Second

// Busy reports whether a failover, a drill or a change of maintenance is in progress on this node, or the
// second move of a drill may still follow.
func (o *Operator) Busy() bool {
	if o.requests.Load() > 0 {
		return true
	}
	movedAt := o.movedAt.Load()
	return movedAt != nil && time.Since(*movedAt) < moveBackDelay
}

func (o *Operator) noteMove() { o.movedAt.Store(new(time.Now())) }

// Now returns this node's current maintenance, if any, and the failovers that it is keeping.
func (o *Operator) Now() (*status.Maintenance, []status.Hold) {
	now := o.set.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state.now(now)
}

func (o *Operator) name() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.node
}

// Overrides returns the function that gives each instance's priority override. A change of the
// state takes effect at the first call of a function returned after it, so that it reaches the vrrp
// process together with its resignation. Concurrent changes may arrive in any order.
func (o *Operator) Overrides() host.OverrideFunc {
	latched := false
	return func(i *ipc.InstanceStatus) host.Override {
		now := o.set.Now()
		o.mu.Lock()
		if !latched {
			latched, o.shown = true, o.state
		}
		s := o.shown
		o.mu.Unlock()
		w := s.override(i, now, o.compare)
		if aside := o.standsAside(i, now); aside != (host.Override{}) && w.Barred == "" {
			return aside
		}
		return w
	}
}

func (o *Operator) apply(ctx context.Context, resign host.Resignation) error {
	defer o.waitCtx()
	return o.host.Adjust(ctx, host.Operator, o.Overrides(), resign)
}

func (o *Operator) waitCtx() { o.wake.Ring() }

const (
	// maxSleep limits the wait for an expiry, because timers stop while the machine is suspended.
	maxSleep   = time.Minute
	retryDelay = 10 * time.Second // pause before a retry
	applyTime  = 10 * time.Second // timeout for a background change
)

// run expires overrides, and undrains the servers of a maintenance that has ended.
func (o *Operator) run() {
	defer close(o.done)
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for {
		sleep := min(o.settle(), maxSleep)
		if !o.saveAgain() {
			sleep = min(sleep, retryDelay)
		}
		timer.Reset(sleep)
		select {
		case <-o.life.Done():
			return
		case <-o.wake:
		case <-timer.C:
		}
	}
}

func (o *Operator) settle() time.Duration {
	now := o.set.Now()
	o.mu.Lock()
	wait, ends := o.state.next(now)
	for _, x := range o.aside {
		if left := x.until.Left(now); !ends || left < wait {
			wait, ends = left, true
		}
	}
	undrain := o.state.Undrain
	o.mu.Unlock()
	if len(undrain) == 0 && !ends {
		return maxSleep
	}
	if len(undrain) == 0 && wait > 0 {
		return wait
	}
	ctx, cancel := context.WithTimeout(o.life, applyTime)
	defer cancel()
	err := o.expire(ctx)
	if err == nil {
		err = o.undrain(ctx, undrain)
	}
	if err != nil {
		o.log.Warn("cannot end this node's maintenance or priority overrides; will retry", "err", err)
		return retryDelay
	}
	return 0
}

// expire sends the remaining overrides to the vrrp process, and then deletes the expired ones.
func (o *Operator) expire(ctx context.Context) error {
	now := o.set.Now()
	o.mu.Lock()
	maps.DeleteFunc(o.aside, func(_ string, x aside) bool { return x.until.Passed(now) })
	o.mu.Unlock()
	if err := o.host.Adjust(ctx, host.Operator, o.Overrides(), host.Resignation{}); err != nil {
		return err
	}
	var maintained bool
	err := o.edit(func(s *state) { maintained = s.expire(o.set.Now()) })
	if err == nil && maintained {
		o.host.Event(reasoncode.MaintenanceExpired, "", "maintenance expired")
	}
	return err
}

// undrain restores the weight of the real servers that a maintenance drained.
func (o *Operator) undrain(ctx context.Context, addresses []string) error {
	if len(addresses) == 0 {
		return nil
	}
	if err := o.set.Servers.Undrain(ctx, addresses); err != nil {
		return err
	}
	return o.edit(func(s *state) {
		s.Undrain = slices.DeleteFunc(s.Undrain, func(a string) bool { return slices.Contains(addresses, a) })
	})
}

// Routes registers the API routes for failover, drills, maintenance and ifdown.
func (o *Operator) Routes(mux *http.ServeMux) {
	serve(o, mux, "/v1/failover", host.ReadStrict, func(r *http.Request, want *client.Failover) (any, error) {
		want.By = host.Caller(r)
		return o.failover(r.Context(), want)
	})
	serve(o, mux, "/v1/drill", host.ReadStrict, func(r *http.Request, want *client.Drill) (any, error) {
		want.By = host.Caller(r)
		return o.drill(r.Context(), want)
	})
	serve(o, mux, "/v1/maintenance", host.ReadStrict, func(r *http.Request, want *client.Maintenance) (any, error) {
		want.By, want.Node = host.Caller(r), cmp.Or(want.Node, o.name())
		return o.orderMaintenance(r.Context(), want)
	})
	serve(o, mux, "/v1/ifdown", host.ReadStrict, func(r *http.Request, want *client.Ifdown) (any, error) {
		return struct{}{}, o.beforeIfdown(r.Context(), want)
	})
}

// replyTime is how long a client may take to read a reply.
const replyTime = time.Minute

// serve registers a POST route whose body is decoded by read.
func serve[Q any](o *Operator, mux *http.ServeMux, path string, read func(http.ResponseWriter, *http.Request, any) bool, do func(*http.Request, *Q) (any, error)) {
	mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		q := new(Q)
		if !read(w, r, q) {
			return
		}
		// After a stall of this process, the caller may have given up and assumes that nothing was
		// done.
		if !link.Waits(r.Context()) {
			host.Refuse(w, http.StatusRequestTimeout, errors.New("the caller is no longer waiting, so nothing was done"))
			return
		}
		o.requests.Add(1)
		defer o.requests.Add(-1)
		// A cloud provider can outlast the write timeout of a TCP listener. Not every writer has a deadline.
		controller := http.NewResponseController(w)
		_ = controller.SetWriteDeadline(time.Time{})
		out, err := do(r, q)
		_ = controller.SetWriteDeadline(time.Now().Add(replyTime))
		if no, ok := errors.AsType[*failover.Refusal](err); ok {
			host.Refuse(w, no.Status(), err)
		} else if err != nil {
			host.Refuse(w, http.StatusBadGateway, err)
		} else {
			host.Reply(w, out)
		}
	})
}

// ping checks that a node is reachable, before an order that may take minutes.
func (o *Operator) ping(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, arriveTime)
	defer cancel()
	return o.host.Call(ctx, node, "/v1/node", nil, new(status.Node))
}

const maintenancePath = "/v1/node/maintenance"

// Orders registers the routes that nodes call on each other, and on themselves.
func (o *Operator) Orders(mux *http.ServeMux) {
	none := struct{}{}
	order(o, mux, "/v1/node/keep", func(ctx context.Context, q *keepOrder) (any, error) { return none, o.keep(ctx, q) })
	order(o, mux, "/v1/node/aside", func(ctx context.Context, q *asideOrder) (any, error) { return none, o.standAside(ctx, q) })
	order(o, mux, endDelayPath, func(ctx context.Context, _ *struct{}) (any, error) { return none, o.endStartupDelay(ctx) })
	order(o, mux, "/v1/node/held", func(ctx context.Context, q *heldOrder) (any, error) { return o.held(ctx, q) })
	order(o, mux, "/v1/node/resign", func(ctx context.Context, q *resignOrder) (any, error) { return o.resign(ctx, q) })
	order(o, mux, maintenancePath, func(ctx context.Context, q *client.Maintenance) (any, error) { return o.maintain(ctx, q) })
	order(o, mux, "/v1/node/rehearse", func(ctx context.Context, q *rehearsal) (any, error) { return o.rehearse(ctx, q) })
	order(o, mux, "/v1/node/fail", func(_ context.Context, q *breakdown) (any, error) { return none, o.breakDown(q) })
	serve(o, mux, watchPath, host.ReadLenient, func(r *http.Request, q *watchOrder) (any, error) { return o.watch(r.Context(), q), nil })
}

const orderTime = 5 * time.Minute // longer than any order takes; most have their own timeout

// order registers one such route. Its handler finishes even if the connection breaks.
func order[Q any](o *Operator, mux *http.ServeMux, path string, do func(context.Context, *Q) (any, error)) {
	serve(o, mux, path, host.ReadLenient, func(r *http.Request, q *Q) (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), orderTime)
		defer cancel()
		return do(ctx, q)
	})
}
