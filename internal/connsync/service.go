package connsync

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/connsync/relay"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// Settings configure a Service.
type Settings struct {
	Log      *slog.Logger
	Node     func() string // this node's name
	OpenIPVS func() (ipvs.Kernel, error)
	SendVRRP func(context.Context, *ipc.Message) // never called on the process's loop
}

// Service runs a director while the keyword is on.
type Service struct {
	host host.Host
	opt  Settings

	// limit, openKernel and localAddresses are replaced in tests.
	limit          int
	openKernel     func(runDir string, report func([]conntable.Entry)) (kernel, error)
	localAddresses func() (map[netip.Addr]bool, error)

	current atomic.Pointer[director] // nil while the keyword is off
	// These belong to the process's loop.
	configured []lvs.Key
	snapshot   *ipc.Snapshot   // the last one
	closed     <-chan struct{} // closed when the previous director has left the kernel
}

// New returns a Service that is off.
func New(h host.Host, opt Settings) *Service {
	closed := make(chan struct{})
	close(closed)
	s := &Service{host: h, opt: opt, limit: conntable.MaxEntries, localAddresses: localAddresses, closed: closed}
	s.openKernel = func(runDir string, report func([]conntable.Entry)) (kernel, error) {
		k, err := opt.OpenIPVS()
		if err != nil {
			return nil, err
		}
		return relay.New(relay.Options{Log: opt.Log, IPVS: k, RunDir: runDir, Report: report}), nil
	}
	return s
}

// Subscriptions returns the Service's entry in the list of the control process. After a restart, the
// successor reads the connections from the kernel.
func (s *Service) Subscriptions() host.Service {
	return host.Service{
		Name: "keep_connections", Apply: s.apply, HandOver: s.handOver,
		Quiesce: s.sendLast, Stop: func() { <-s.end(false) }, StopInBackground: true,
		StateChanged: host.OnTransition(s.changed), Snapshot: s.observe,
		VRRPReady:      func(uint64, bool) { s.with((*director).repeatWaiting) },
		MembersChanged: func() { s.with(func(d *director) { d.membersChanged.Ring() }) },
		Report:         func(n *status.Node) { s.with(func(d *director) { d.report(n) }) },
		PeerRoutes:     s.peerRoutes,
	}
}

// Configure names the virtual services of the configuration. Other programs' services are left
// alone. It is called on the process's loop.
func (s *Service) Configure(services []lvs.Key) {
	s.configured = services
	s.with(func(d *director) { d.configure(services) })
}

// Applied reports operations that the balancer began to send to the kernel at the given time, and has
// finished. It may be called on any goroutine.
func (s *Service) Applied(ops []lvs.Op, began time.Time) {
	s.with(func(d *director) { d.applied(ops, began) })
}

func (s *Service) with(do func(*director)) {
	if d := s.current.Load(); d != nil {
		do(d)
	}
}

func (s *Service) apply(o *host.Offer) {
	runDir, d := o.Config.RunDir, s.current.Load()
	switch isOn := o.Config.LVS.KeepsConnections; {
	case isOn && d != nil:
		d.checkDue.Ring()
	case isOn:
		d = newDirector(s)
		var err error
		if d.kernel, err = s.openKernel(runDir, d.reported); err != nil {
			o.Defect("keep_connections is off, because IPVS cannot be opened", "err", err)
			return
		}
		if s.snapshot != nil {
			d.observe(s.snapshot)
		}
		d.configure(s.configured)
		d.start(s.closed)
		s.current.Store(d)
	case d != nil:
		ended := s.end(false)
		s.closed = s.cleanUp(func(ctx context.Context) error {
			<-ended
			s.opt.SendVRRP(context.WithoutCancel(ctx), &ipc.Message{Copying: &ipc.Copying{}})
			return nil
		})
	case o.IsFirst && relay.IsInUse(runDir): // a process with the keyword has crashed
		s.closed = s.cleanUp(func(ctx context.Context) error { return Purge(ctx, s.opt.OpenIPVS, runDir) })
	}
}

func (s *Service) changed(state *ipc.State) {
	if state.Kind == ipc.Instance {
		s.with(func(d *director) { d.changed(state) })
	}
}

func (s *Service) observe(snap *ipc.Snapshot) {
	s.snapshot = snap
	s.with(func(d *director) { d.observe(snap) })
}

// sendLast gives the other directors the last connections, after the vrrp process has released the
// addresses.
func (s *Service) sendLast() {
	ctx, cancel := context.WithTimeout(context.Background(), settings.LastCopyTime)
	defer cancel()
	if d := s.current.Load(); d != nil && !d.awaitSent(ctx) {
		s.opt.Log.Warn("stopping before the other directors have all connections")
	}
}

func (s *Service) handOver(*host.Bequest) error {
	<-s.end(true)
	return nil
}

// cleanUpTimeout bounds the work of leaving the kernel.
const cleanUpTimeout = 3 * time.Second

// end stops the director, and returns a channel that is closed afterwards. With keep, the kernel
// continues to collect and accept entries for a successor.
func (s *Service) end(keep bool) <-chan struct{} {
	d := s.current.Swap(nil)
	if d == nil {
		return s.closed
	}
	d.cancel()
	return s.cleanUp(func(ctx context.Context) error {
		d.running.Wait()
		return d.kernel.Close(ctx, keep)
	})
}

func (s *Service) cleanUp(work func(context.Context) error) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(context.Background(), cleanUpTimeout)
		defer cancel()
		if err := work(ctx); err != nil {
			s.opt.Log.Error("cannot undo the kernel settings of keep_connections; run `keepmesh purge` when the daemon has stopped", "err", err)
		}
	}()
	return done
}

// Purge undoes what a dead process with this run directory has changed in the kernel, if anything.
func Purge(ctx context.Context, open func() (ipvs.Kernel, error), runDir string) error {
	if !relay.IsInUse(runDir) {
		return nil
	}
	k, err := open()
	if err != nil {
		return err
	}
	return errors.Join(relay.Purge(ctx, k, runDir), k.Close())
}
