package connreset

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// flushTimeout is how long a stop waits for the last lists to reach the other nodes.
const flushTimeout = 200 * time.Millisecond

// recentTakeover is how long after a takeover a new control process still notifies the clients.
const recentTakeover = 10 * time.Second

// Settings is what the service needs besides its Host.
type Settings struct {
	Log *slog.Logger
	// Node returns this node's name.
	Node func() string
	// Clustered reports whether this node is a member of a cluster.
	Clustered func() bool
	// Cloud returns the provider's state for an instance with cloud_address, or nil.
	Cloud func(instance string) *ipc.Cloud
}

// Service is end_connections on one node. It starts nothing until an instance has the keyword.
type Service struct {
	host    host.Host
	opt     Settings
	started time.Time // the origin of the ledger's times
	ctx     context.Context
	cancel  context.CancelFunc
	wake    wakeup.Bell // for run
	lost    wakeup.Bell // for findSuccessors
	drained wakeup.Bell // signalled by run when a stop has no work left

	mu             sync.Mutex
	ledger         *connlist.Ledger
	running        bool
	stopping       bool
	master         map[string]time.Time // since when each instance has been MASTER, with or without the keyword
	resigned       map[string]bool      // the masters that took over from a holder that had resigned
	instances      map[string]*instance
	addresses      map[connlist.Address]*address // also those that a reload removed, while the ledger has them
	listErr        error                         // of the last poll
	closeErr       error                         // of the last attempt to close sockets
	trackErr       error                         // of the last attempt to read the tracked connections
	strictFirewall bool                          // with trackErr: the host drops the replies of notified clients
	floating       map[netip.Addr]bool           // the addresses of all instances; replaced, never changed
	interfaces     []string                      // see settings.Connections

	sockets *netif.Sockets // belongs to run; nil until the first poll and after an error
}

// instance is a vrrp_instance with end_connections.
type instance struct {
	settings.EndConnections
	addresses []*address
	gainedAt  time.Time
	lostAt    time.Time
	aloneAt   time.Duration // when gossip last showed no backup
	silenced  bool          // the gate drops all traffic of its addresses, which stay on the host

	// From the last snapshot; see situation.
	source       netip.Addr
	unprobed     bool
	downInterval time.Duration
	hasOutsider  bool // a router outside the cluster has advertised it

	closed, notified uint64 // since startup
	notifyErr        error  // set if the last Notify sent nothing
	unreported       int    // notified clients that no event has counted yet
	reportAt         time.Duration
}

// address is an address with end_connections.
type address struct {
	key       connlist.Address
	dev       string
	instances []*instance // nearly always one
	// zoned is where the kernel had the address when it was last held. It belongs to run, and is
	// looked up again if relocate is set.
	zoned    netif.ZonedAddr
	relocate bool

	clearance *clearance // of the last takeover that needed one; it belongs to run
}

// New returns a Service without instances.
func New(h host.Host, opt Settings) *Service {
	s := &Service{
		host: h, opt: opt, started: time.Now(),
		wake: wakeup.New(), lost: wakeup.New(), drained: wakeup.New(),
		master: map[string]time.Time{}, resigned: map[string]bool{}, addresses: map[connlist.Address]*address{},
	}
	s.ledger = connlist.New(uint64(s.started.UnixNano()))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

func (s *Service) now() time.Duration { return time.Since(s.started) }

// Apply activates a configuration.
func (s *Service) Apply(cfg *settings.Connections) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.running && len(cfg.Instances) == 0 {
		return
	}
	previous, keys := s.instances, []connlist.Address{}
	s.instances = map[string]*instance{}
	seen := map[connlist.Address]bool{}
	for _, c := range cfg.Instances {
		i := previous[c.Instance]
		if i == nil {
			i = &instance{}
		}
		i.EndConnections, i.addresses = c, nil
		s.instances[c.Instance] = i
		for _, x := range c.Addresses {
			key := connlist.Address{IP: x.IP, Scope: x.Scope}
			a := s.addresses[key]
			if a == nil {
				a = &address{key: key, zoned: netif.ZonedAddr{IP: x.IP}}
				s.addresses[key] = a
			}
			if !seen[key] {
				seen[key], keys, a.instances = true, append(keys, key), nil
			}
			if !slices.Contains(a.instances, i) {
				a.dev, a.relocate = x.Dev, true
				a.instances, i.addresses = append(a.instances, i), append(i.addresses, a)
			}
		}
	}
	kept := map[netip.Addr]bool{}
	for _, ip := range cfg.Others {
		kept[ip] = true
	}
	for key := range seen {
		kept[key.IP] = kept[key.IP] || key.Scope == ""
	}
	s.floating, s.interfaces = kept, cfg.Interfaces
	s.ledger.Configure(s.now(), keys, func(a connlist.Address) bool { return !kept[a.IP] })
	for key, a := range s.addresses {
		if seen[key] {
			s.sync(a)
		} else if !s.ledger.Has(key) {
			delete(s.addresses, key)
		}
	}
	if !s.running {
		s.running = true
		go s.run()
		go s.findSuccessors()
	}
	s.wake.Ring()
}

// Changed takes a state change of the vrrp process. It does not block.
func (s *Service) Changed(state *ipc.State) {
	if state.Kind == ipc.Instance {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.setMaster(state.Name, state.To == ipc.Master, time.Now(), state.Cause.Code)
	}
}

// Observe takes a snapshot of the vrrp process. It does not block.
func (s *Service) Observe(snap *ipc.Snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for x := range xslices.Refs(snap.Instances) {
		s.setMaster(x.Name, x.IsMaster(), time.Now().Add(x.Since.Sub(snap.At)), x.Cause.Code)
		if i := s.instances[x.Name]; i != nil {
			i.silenced = i.Delivered && x.Silent
			i.source, i.unprobed, i.downInterval = x.SourceAddr(), x.Unasked, time.Duration(x.DownMS)*time.Millisecond
			i.hasOutsider = hasOutsider(x)
			if hearsMaster(x, snap.At.Sub(i.lostAt)) {
				s.succeeded(i)
			}
		}
	}
}

func (s *Service) setMaster(name string, master bool, since time.Time, cause reasoncode.Code) {
	if _, was := s.master[name]; was == master {
		return
	}
	if master {
		s.master[name], s.resigned[name] = since, cause == reasoncode.MasterResigned
	} else {
		delete(s.master, name)
		delete(s.resigned, name)
	}
	if i := s.instances[name]; i != nil {
		for _, a := range i.addresses {
			s.sync(a)
		}
		s.wake.Ring()
	}
}

// sync tells the ledger whether an address is held.
func (s *Service) sync(a *address) {
	var since time.Time
	for _, i := range a.instances {
		since = cmp.Or(since, s.master[i.Instance])
	}
	held := !since.IsZero()
	wasHeld := s.ledger.Has(a.key) && !s.ledger.IsLost(a.key)
	switch {
	case held && !wasHeld:
		if time.Since(since) < recentTakeover {
			s.ledger.Gain(s.now(), a.key)
		} else {
			s.ledger.Resume(s.now(), a.key)
		}
		a.relocate = true
		for _, i := range a.instances {
			i.gainedAt = since
		}
	case !held && wasHeld:
		s.ledger.Lose(s.now(), a.key)
		for _, i := range a.instances {
			i.lostAt = time.Now()
		}
		s.lost.Ring()
	}
}

// Stop closes the sockets of the addresses that the vrrp process has released, and sends their last
// lists. It returns within settings.ConnectionsStopTime.
func (s *Service) Stop() {
	defer s.cancel()
	s.spareOrphans()
	s.mu.Lock()
	running := s.running
	s.stopping = true
	s.ledger.Stop(s.now())
	s.mu.Unlock()
	if !running {
		return
	}
	s.wake.Ring()
	select {
	case <-s.drained:
	case <-time.After(settings.ConnectionsStopTime):
		s.opt.Log.Warn("stopping before all sockets of the released addresses are closed")
	}
}

// run carries out the ledger's actions.
func (s *Service) run() {
	defer s.closeSockDiag()
	timer := time.NewTimer(0)
	defer timer.Stop()
	flushBy := connlist.Never
	for s.ctx.Err() == nil {
		s.mu.Lock()
		action := s.ledger.Next(s.now())
		deadline, flushed, stopping := s.ledger.Deadline(), s.ledger.Flushed(), s.stopping
		s.mu.Unlock()
		if action != nil {
			s.perform(action)
			continue
		}
		if stopping {
			if flushBy = min(flushBy, s.now()+flushTimeout); flushed || s.now() >= flushBy {
				s.drained.Ring()
				return
			}
		}
		timer.Reset(min(deadline, flushBy, s.reportNotified()) - s.now())
		select {
		case <-timer.C:
		case <-s.wake:
		case <-s.ctx.Done():
		}
	}
}

func (s *Service) perform(action connlist.Action) {
	switch a := action.(type) {
	case connlist.Poll:
		s.poll(a.Addresses, nil)
		s.chooseBackups()
	case connlist.Close:
		s.close(a.Addresses)
	case connlist.Notify:
		s.notify(a)
	case connlist.Send:
		go s.send(a)
	case connlist.Fetch:
		go s.fetch(a.Addresses)
	}
}

// update changes the state under the lock and wakes run.
func (s *Service) update(change func()) {
	s.mu.Lock()
	change()
	s.mu.Unlock()
	s.wake.Ring()
}
