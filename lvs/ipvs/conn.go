package ipvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lvs"
)

// Options are the settings of a connection. The zero value is a good one.
type Options struct {
	// NetNS is the path of the network namespace whose table is meant
	// (net_namespace_ipvs); empty is the present one.
	NetNS string
	// LoadModule lets the connection run modprobe if the kernel does not
	// know IPVS, at most once a minute.
	LoadModule    bool
	ReceiveBuffer int // in bytes; less than 1 MB is that (lvs_netlink_cmd_rcv_bufs)
	// Timeout is how long the kernel may be silent in one exchange; 0 is
	// 10 s.
	Timeout time.Duration
	Batch   int // entries in one send; 0 is 100

	load     func(context.Context) error
	isKernel bool // the socket is no fake, so moby/ipvs reaches the same table
}

// syncTimeout is Options.Timeout for the sync daemons, of which the kernel may need 20 s to
// stop one.
const syncTimeout = 30 * time.Second

// Conn is the kernel's IPVS. It is a [Kernel].
type Conn struct {
	// Separate workers, so that reading counters or stopping a sync daemon never delays the removal
	// of a dead server.
	table, syncd, counts *worker
	close                func()
	netNS                string // see Options
}

// Open starts the goroutines of a connection. It succeeds without IPVS too: the
// methods then return an *Unavailable, and work from the moment when the module
// is there.
func Open(opt Options) *Conn {
	open := func() (socket, error) { return openSocket(opt.NetNS, max(opt.ReceiveBuffer, receiveBuffer)) }
	if opt.load == nil {
		opt.load = modprobe
	}
	opt.isKernel = true
	return start(opt, open)
}

func start(opt Options, open func() (socket, error)) *Conn {
	opt.Timeout = cmp.Or(opt.Timeout, 10*time.Second)
	opt.Batch = cmp.Or(opt.Batch, 100)
	syncOpt := opt
	syncOpt.Timeout = syncTimeout
	closed := make(chan struct{})
	return &Conn{
		table:  newWorker(opt, open, closed),
		syncd:  newWorker(syncOpt, open, closed),
		counts: newWorker(opt, open, closed),
		close:  sync.OnceFunc(func() { close(closed) }),
		netNS:  opt.NetNS,
	}
}

// Close ends the goroutines; one that is caught in the kernel ends when the
// kernel lets it go.
func (c *Conn) Close() error {
	c.close()
	return nil
}

// worker is the goroutine that owns a session.
type worker struct {
	calls  chan func(*session)
	closed chan struct{}
	beat   atomic.Int64 // when the kernel last answered, Unix nanoseconds
	limit  time.Duration
}

func newWorker(opt Options, open func() (socket, error), closed chan struct{}) *worker {
	w := &worker{calls: make(chan func(*session)), closed: closed, limit: opt.Timeout}
	s := &session{opt: &opt, open: open, beat: w.touch}
	go func() {
		defer s.close()
		for {
			select {
			case f := <-w.calls:
				f(s)
			case <-closed:
				return
			}
		}
	}()
	return w
}

func (w *worker) touch() { w.beat.Store(time.Now().UnixNano()) }

// ask runs f in the goroutine of the session and waits for it: until ctx ends,
// or the kernel has not answered for the limit. Then f may still be running; its
// result is dropped.
func ask[T any](ctx context.Context, w *worker, f func(*session) (T, error)) (T, error) {
	type result struct {
		v   T
		err error
	}
	done := make(chan result, 1)
	run := func(s *session) {
		w.touch()
		var r result
		if r.err = ctx.Err(); r.err == nil { // nobody waits any more
			r.err = s.ready(ctx)
		}
		if r.err == nil {
			r.v, r.err = f(s)
		}
		done <- r
	}
	var zero T
	began := time.Now()
	calls := w.calls
	tick := time.NewTicker(w.limit/8 + time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case calls <- run:
			calls = nil
		case r := <-done:
			return r.v, r.err
		case <-ctx.Done():
			return zero, fmt.Errorf("waiting for IPVS: %w", ctx.Err())
		case <-w.closed:
			return zero, ErrClosed
		case now := <-tick.C:
			// Twice the limit, so that the deadline of the exchange, which
			// says more, comes first.
			last := time.Unix(0, w.beat.Load())
			if last.Before(began) {
				last = began
			}
			if silent := now.Sub(last); silent > 2*w.limit {
				return zero, fmt.Errorf("waiting for IPVS: %w, the kernel has not responded for %v",
					unix.ETIMEDOUT, silent.Round(time.Second))
			}
		}
	}
}

// Read implements [Kernel].
func (c *Conn) Read(ctx context.Context) (*lvs.Table, error) {
	return ask(ctx, c.table, func(s *session) (*lvs.Table, error) { return s.read(ctx) })
}

// Apply implements [Kernel].
func (c *Conn) Apply(ctx context.Context, ops []lvs.Op) ([]lvs.OpError, error) {
	return ask(ctx, c.table, func(s *session) ([]lvs.OpError, error) { return s.apply(ctx, ops) })
}

// RemoveServices implements [Kernel].
func (c *Conn) RemoveServices(ctx context.Context, selected func(lvs.Key) bool) (int, error) {
	return ask(ctx, c.table, func(s *session) (int, error) { return s.removeServices(ctx, selected) })
}

// AllCounters implements [Kernel].
func (c *Conn) AllCounters(ctx context.Context) ([]Counters, error) {
	return ask(ctx, c.counts, func(s *session) ([]Counters, error) { return s.counters(ctx) })
}

// StartSync implements [Kernel]. It uses a separate socket, so a slow call does not delay the
// table.
func (c *Conn) StartSync(ctx context.Context, a lvs.SyncDaemon) error {
	return c.sync(ctx, cmdNewDaemon, "starting", a)
}

// StopSync implements [Kernel]. The kernel can take 20 s to stop a sync daemon.
func (c *Conn) StopSync(ctx context.Context, a lvs.SyncDaemon) error {
	return c.sync(ctx, cmdDelDaemon, "stopping", lvs.SyncDaemon{Role: a.Role, Sync: lvs.Sync{ID: a.Sync.ID}})
}

func (c *Conn) sync(ctx context.Context, cmd uint8, doing string, a lvs.SyncDaemon) error {
	_, err := ask(ctx, c.syncd, func(s *session) (struct{}, error) {
		return struct{}{}, s.ask(cmd, false, func(m *buffer) { m.daemon(&a) }, nil)
	})
	switch {
	case err == nil:
		return nil
	case cmd == cmdNewDaemon && errors.Is(err, unix.EINVAL):
		return fmt.Errorf("starting the sync daemon (%s) on %s: %w; it cannot run while a real server has another address family than its service", a.Role, a.Sync.Interface, err)
	}
	return fmt.Errorf("%s the sync daemon (%s): %w", doing, a.Role, err)
}

// Daemons returns the running sync daemons.
func (c *Conn) Daemons(ctx context.Context) ([]lvs.SyncDaemon, error) {
	return ask(ctx, c.syncd, (*session).daemons)
}

// ErrClosed is what every method of a [Conn] returns after Close.
var ErrClosed = errors.New("the IPVS connection is closed")
