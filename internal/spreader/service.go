package spreader

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/spread"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// Settings are the Service's dependencies. All are required.
type Settings struct {
	Log  *slog.Logger
	Node func() string // this node's name
	// Republish requests a snapshot, with which the process applies and gossips the decisions.
	Republish func(ctx context.Context)
	// Give has the cloud providers move instances to another node. Each instance resigns once its
	// provider has switched.
	Give func(ctx context.Context, instances []string, to string) error
}

// Service spreads the pools of one node. It is safe for concurrent use, and idle without a pool.
type Service struct {
	host    host.Host
	set     Settings
	started time.Time
	life    context.Context
	end     context.CancelFunc
	wake    wakeup.Bell
	active  atomic.Bool // the last snapshot had a pool
	refresh atomic.Bool // asks Run to call Settings.Republish

	mu      sync.Mutex // never held while blocking
	planner spread.Planner
	view    spread.View
	// isDelayed is set during the node's startup delay, and owesRebalance if a rebalance was ordered then.
	isDelayed, owesRebalance bool
}

// New returns a Service. Run must be called once.
func New(h host.Host, set Settings) *Service {
	s := &Service{host: h, set: set, started: time.Now(), wake: wakeup.New()}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Close ends all moves, and leaves the levels as they are.
func (s *Service) Close() { s.end() }

func (s *Service) now() time.Duration { return time.Since(s.started) }

// Observe takes a snapshot of the vrrp process. It must be called before Override and Gossip are
// called for that snapshot.
func (s *Service) Observe(snap *ipc.Snapshot) {
	self := spread.NodeOf(s.set.Node(), snap.Instances)
	s.active.Store(len(self.Units) > 0)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isDelayed = snap.StartupDelayMS > 0
	if s.isDelayed { // the node would request its share, and then ignore the holder's resignation
		for name, u := range self.Units {
			u.Standby = false
			self.Units[name] = u
		}
	}
	if was := &s.view.Self; maps.Equal(self.Units, was.Units) && (len(self.Units) == 0 || self.Name == was.Name && self.Weight == was.Weight) {
		return
	}
	s.view.Self = self
	s.step()
	if s.owesRebalance && !s.isDelayed {
		s.waivePolicy()
		s.step()
	}
	s.MembersChanged() // the deadline may have changed, too
}

// MembersChanged makes the Service read the gossip again. It does not block.
func (s *Service) MembersChanged() {
	if s.active.Load() {
		s.wake.Ring()
	}
}

// Refresh makes the Service fetch a snapshot, as is needed after a tracker has changed a priority. It
// does not block.
func (s *Service) Refresh() {
	s.refresh.Store(true)
	s.MembersChanged()
}

// step runs the planner, and reports whether a decision has changed. The caller holds s.mu.
func (s *Service) step() bool {
	s.view.Paused = s.life.Err() != nil || s.host.ActiveConfig().Trial != ""
	request, changed := s.planner.Step(s.now(), s.view)
	if request != nil {
		go s.take(request)
	}
	return changed
}

// update changes the planner's input and runs it. Run does the rest.
func (s *Service) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if s.step() {
		s.refresh.Store(true)
	}
	s.wake.Ring()
}

// stepGap limits how often gossip is read, because a failover changes hundreds of its pieces.
const stepGap = 50 * time.Millisecond

// Run follows gossip and the planner's deadlines until Close.
func (s *Service) Run() {
	var due <-chan time.Time
	for {
		select {
		case <-s.life.Done():
			return
		case <-s.wake:
		case <-due:
		}
		others := members(s.host.Members())
		s.mu.Lock()
		s.view.Others = others
		changed := s.step()
		if due = nil; s.planner.Deadline() != 0 {
			due = time.After(s.planner.Deadline() - s.now())
		}
		s.mu.Unlock()
		if s.refresh.Swap(false) || changed {
			s.set.Republish(s.life)
		}
		clock.Wait(s.life, stepGap)
	}
}

// members converts the gossip of the members that are alive.
func members(all []mesh.Node) (out []spread.Node) {
	for m := range xslices.Refs(all) {
		node := spread.Node{Name: m.Name}
		for i := range xslices.Refs(m.Digest.Instances) {
			if p := &i.Pool; p.Name != "" && m.Status == mesh.Alive {
				node.Weight = p.Weight
				node.Add(spread.Unit{
					Name: cmp.Or(p.Unit, i.Name), Pool: p.Name, Instance: i.Name, Source: i.Source, Master: i.Owner,
					Holds: i.IsMaster(), Standby: i.IsBackup() && i.Verdict == "", Overridden: p.Overridden, Penalty: p.Penalty,
					Level: spread.Level(p.Level), Heir: p.Heir, Ready: p.Ready,
				})
			}
		}
		if len(node.Units) > 0 {
			out = append(out, node)
		}
	}
	return out
}

func (s *Service) decision(i *ipc.InstanceStatus) spread.Decision {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, _ := s.planner.Decision(i.Pool.Unit)
	return d
}

// Override is the host.OverrideFunc that raises an instance to its level.
func (s *Service) Override(i *ipc.InstanceStatus) host.Override {
	if i.Pool == nil {
		return host.Override{}
	}
	level := s.decision(i).Level
	if level == spread.Hashed || int(level) == i.Priority {
		return host.Override{}
	}
	return host.Override{Amount: int(level) - i.Priority, Cause: level.String(), Spread: true}
}

// Gossip returns what the other members need to know about an instance.
func (s *Service) Gossip(i *ipc.InstanceStatus) mesh.Pool {
	if i.Pool == nil {
		return mesh.Pool{}
	}
	d, u := s.decision(i), spread.UnitOf(i)
	out := mesh.Pool{Name: u.Pool, Weight: i.Pool.Weight, Level: uint8(d.Level), Heir: d.Heir, Ready: d.Ready, Penalty: u.Penalty, Overridden: u.Overridden}
	if u.Name != i.Name {
		out.Unit = u.Name
	}
	return out
}

// Report adds the decisions to this node's status.
func (s *Service) Report(n *status.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range xslices.Refs(n.Instances) {
		if i.Pool == nil {
			continue
		}
		p := *i.Pool // the original belongs to the cached snapshot
		d, _ := s.planner.Decision(p.Unit)
		p.Heir, p.Ready, p.WaitMS = d.Heir, d.Ready, s.planner.Wait(s.now(), p.Unit).Milliseconds()
		i.Pool = &p
	}
}
