package speaker

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Speaker drives a vrrp.Router with packets and timers, and carries out its actions. It provides
// Deadline, Precise and Due for the Timers of a Loop.
type Speaker struct {
	loop   *Loop
	host   Host
	mesh   Mesh // never nil
	log    *slog.Logger
	router *vrrp.Router

	instances []*Instance            // by InstanceID; nil where an ID is unused
	byVRID    map[uint16][]*Instance // by vridKey, without the instances that stay in FAULT
	links     map[string]Link        // by name; the map itself is never replaced

	sockets      map[socketKey]*socket
	socketList   []*socket // the same sockets, ordered by key
	socketErrors []error   // from the last attempt to open the missing sockets
	unsent       []*socket // those with queued adverts

	// busy is set while the Router's actions are carried out. The Router is not reentrant, so new
	// events wait in pending.
	busy    bool
	pending []vrrp.Event

	unknownRouters []UnknownRouter
	unreadable     Refusal // packets that are not VRRP at all

	// The kernel filters for repeated adverts; see repeats.go.
	filtered       int          // the number of sockets that have one
	filtersEnding  bool         // one is to be removed as soon as the Router is idle
	filtersReadFor vrrp.Instant // the Router's deadline when the quiet sockets were last read

	// The packet that is being read.
	rx       *receiveBatch // nil on a simulated Machine, which delivers packets one by one
	rxSocket *socket
	rxPacket rxPacket
	rxIPv4   packet.IPv4
	rxInfo   packet.Received
	rxNow    vrrp.Instant // when it arrived
	rxStart  vrrp.Instant // when reading its socket began
	reading  repeatReading
	// wallOffset is CLOCK_REALTIME minus CLOCK_MONOTONIC at rxStart, in nanoseconds. It converts the
	// kernel's timestamps. clockSet is when it last jumped, which invalidates older timestamps.
	wallOffset int64
	clockSet   vrrp.Instant
	// batches counts the calls of BeginBatch.
	batches uint64

	// Reused values and bound methods, so that the steady state does not allocate.
	changes  changes
	sorted   sorted
	tick     vrrp.Tick
	advert   vrrp.Advert
	received func(*rxPacket)
	repeated func(*rxPacket)
	sent     func(*Instance, error)
}

// New returns a Speaker without instances. With a nil mesh it speaks plain VRRP.
func New(loop *Loop, host Host, mesh Mesh, log *slog.Logger) *Speaker {
	s := &Speaker{
		loop: loop, host: host, mesh: mesh, log: log, router: vrrp.New(),
		links: map[string]Link{}, sockets: map[socketKey]*socket{},
	}
	if mesh == nil {
		s.mesh = noMesh{s}
	}
	if loop.machine == nil {
		s.rx = newReceiveBatch()
	}
	s.received = s.receivedPacket
	s.repeated = s.repeatedPacket
	s.sent = s.SendResult
	return s
}

// Close closes the Mesh and all sockets. It does not resign: inject a vrrp.Stop first.
func (s *Speaker) Close() {
	s.mesh.Close()
	for key, k := range s.sockets {
		k.close(s.loop)
		delete(s.sockets, key)
	}
	s.socketList = nil
}

func vridKey(family, vrid uint8) uint16 { return uint16(family)<<8 | uint16(vrid) }

// lookup returns an instance, or nil if there is none with this ID.
func (s *Speaker) lookup(id vrrp.InstanceID) *Instance {
	if id < 0 || int(id) >= len(s.instances) {
		return nil
	}
	return s.instances[id]
}

// Enqueue queues an event for the Router. The next Settle delivers it.
func (s *Speaker) Enqueue(ev vrrp.Event) { s.pending = append(s.pending, ev) }

// Inject passes an event to the Router: at once, or after the current step if one is running.
func (s *Speaker) Inject(ev vrrp.Event) {
	s.Enqueue(ev)
	s.Settle(s.loop.Now())
}

// Settle steps the Router until no event is queued and the Mesh has nothing to flush. During a step
// it does nothing, because the caller of that step settles afterwards.
func (s *Speaker) Settle(now vrrp.Instant) {
	if s.busy {
		return
	}
	s.busy = true
	s.drain(now)
	for s.mesh.Flush(now) {
		s.drain(now)
		s.mesh.Flushed(now)
	}
	s.busy = false
	if s.filtersEnding {
		s.removeFilters(false)
	}
}

func (s *Speaker) drain(now vrrp.Instant) {
	for len(s.pending) > 0 {
		ev := s.pending[0]
		s.pending = s.pending[1:]
		if sc, ok := ev.(*vrrp.SourceChanged); ok {
			s.setSource(now, s.lookup(sc.Instance), sc.Source)
		}
		if s.mesh.AdmitEvent(ev) {
			s.perform(now, s.router.Step(now, ev))
		}
	}
}

func (s *Speaker) setSource(now vrrp.Instant, in *Instance, source netip.Addr) {
	if in == nil || in.Source == source {
		return
	}
	in.Source = source
	s.encode(in)
	s.mesh.SourceChanged(now, in)
}

// Deadline returns the earliest instant at which Due must be called, or false if no timer runs.
func (s *Speaker) Deadline() (vrrp.Instant, bool) {
	at, _ := s.router.Deadline()
	timers, flush := s.mesh.Deadlines()
	if s.readFiltersFirst(at) {
		at = at.Add(-filterLead)
	} else {
		at = vrrp.Earliest(at, timers)
	}
	at = vrrp.Earliest(at, flush)
	return at, at != 0
}

// Precise reports whether the next deadline is a backup's takeover, which clients wait for. Other
// deadlines, such as an advert's, may be served slightly late.
func (s *Speaker) Precise() bool {
	if !s.router.Expiring() {
		return false
	}
	at, _ := s.router.Deadline()
	timers, flush := s.mesh.Deadlines()
	return !s.readFiltersFirst(at) && at == vrrp.Earliest(at, timers, flush)
}

// readFiltersFirst reports whether the quiet sockets have yet to be read for the takeover at at.
func (s *Speaker) readFiltersFirst(at vrrp.Instant) bool {
	return s.filtered > 0 && at != s.filtersReadFor && s.router.Expiring()
}

// Due serves every timer that has expired. It reads the sockets first, because an advert that is
// queued in the kernel is older than the decision that it could change.
func (s *Speaker) Due(now vrrp.Instant) {
	if !s.loop.Quiet() {
		for _, k := range s.socketList {
			s.receive(k)
		}
		s.mesh.Receive()
	}
	s.readAllRepeats()
	s.mesh.RunTimers(now)
	if at, ok := s.router.Deadline(); ok && at <= now {
		s.step(now, &s.tick)
	}
	s.Settle(now)
}

// step passes an event to the idle Router, ahead of the queue.
func (s *Speaker) step(now vrrp.Instant, ev vrrp.Event) {
	s.busy = true
	s.perform(now, s.router.Step(now, ev))
	s.busy = false
}

// sorted holds the actions of the current step, by kind.
type sorted struct {
	adverts         []*vrrp.SendAdvert
	changes, others []vrrp.Action
}

// perform carries out the Router's actions: first all adverts in one batch, then the changes of
// addresses, then the rest.
func (s *Speaker) perform(now vrrp.Instant, actions []vrrp.Action) {
	actions = s.mesh.FilterActions(actions)
	if needsBoost(actions) {
		defer s.host.Boost()()
	}
	// Sort in one pass: the actions of a thousand instances do not fit into the processor's cache.
	x := &s.sorted
	x.adverts, x.changes, x.others = x.adverts[:0], x.changes[:0], x.others[:0]
	for _, a := range actions {
		switch a := a.(type) {
		case *vrrp.SendAdvert:
			s.queueAdvert(s.lookup(a.Instance), a.Priority)
			x.adverts = append(x.adverts, a)
		case *vrrp.Hold, *vrrp.Release, *vrrp.Announce:
			x.changes = append(x.changes, a)
		default:
			x.others = append(x.others, a)
		}
	}
	if len(x.adverts) > 0 {
		s.flush()
		s.mesh.SendAdverts(x.adverts)
		s.host.Advertised(now, x.adverts)
	}
	if len(x.changes) > 0 {
		s.change(x.changes)
	}
	for _, a := range x.others {
		s.act(now, a)
	}
}

// act handles an action that neither sends an advert nor changes an address.
func (s *Speaker) act(now vrrp.Instant, action vrrp.Action) {
	switch a := action.(type) {
	case *vrrp.WantHold:
		s.mesh.WantHold(now, s.lookup(a.Instance), a.Preempt)
		return
	case *vrrp.StateChanged:
		in := s.lookup(a.Instance)
		in.State = a.To
		s.endFilter(in)
		if a.To == vrrp.Active {
			in.Stats.BecameMaster++
		} else if a.From == vrrp.Active {
			in.Stats.ReleasedMaster++
		}
	case *vrrp.PriorityChanged:
		in := s.lookup(a.Instance)
		in.Priority = a.To
		s.endFilter(in)
	}
	s.mesh.Observe(now, action)
	s.host.Report(action)
}

// Views returns the Router's view of all instances. It reads the filtered adverts first, so that
// Senders and Stats are up to date as well.
func (s *Speaker) Views() []vrrp.InstanceView {
	s.readAllRepeats()
	return s.router.Instances()
}

// Instance returns the Router's view of one instance, or false if there is none with this ID.
func (s *Speaker) Instance(id vrrp.InstanceID) (vrrp.InstanceView, bool) {
	return s.router.Instance(id)
}

// StartupDelayLeft returns what is left of the Router's startup delay.
func (s *Speaker) StartupDelayLeft(now vrrp.Instant) time.Duration {
	return s.router.StartupDelayLeft(now)
}

// Groups returns the Router's view of all sync groups.
func (s *Speaker) Groups() []vrrp.GroupView { return s.router.Groups() }

// GroupName returns the configured name of a sync group.
func (s *Speaker) GroupName(id vrrp.GroupID) string { return s.router.GroupName(id) }

// Senders returns the last advert of each router that speaks for an instance, which must exist.
func (s *Speaker) Senders(id vrrp.InstanceID) senders.Table { return s.lookup(id).Senders }

// ForgetOutsider applies senders.Table.ForgetOutsider to every instance.
func (s *Speaker) ForgetOutsider(source netip.Addr) {
	for _, in := range s.instances {
		if in != nil {
			in.Senders.ForgetOutsider(source)
		}
	}
}
