package control

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/notify"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// stateChanged passes a state change of the vrrp process on to every service that follows states.
func (p *process) stateChanged(s *ipc.State) {
	if p.freeMemory != nil {
		p.freeMemory.Reset(freeMemoryDelay)
	}
	if s.Kind == ipc.Group && s.Deleted { // only scripts and FIFOs need to know
		p.notifyState(s)
		delete(p.notified, notify.Object{Kind: s.Kind, Name: s.Name})
		return
	}
	// Clouds come before all scripts, because clients are waiting for the move.
	switch {
	case s.RxLowerPri:
		p.clouds.Challenged(s.Name)
	case !s.NewPriority:
		p.clouds.Changed(s)
	}
	p.notifyState(s)
	if s.NewPriority {
		p.spreader.Refresh()
	}
	if s.RxLowerPri || s.NewPriority {
		return
	}
	p.notified[notify.Object{Kind: s.Kind, Name: s.Name}] = string(s.To)
	p.connections.Changed(s)
	p.snapshots.NoteTransition(s)
	if m := p.mesh(); m != nil {
		m.scanner.StateChanged(s)
	}
	p.snmp.current.Load().Changed(s)
	if s.Kind == ipc.Instance && !s.Deleted {
		p.dbus.Changed(s.Name, s.To)
	}
	if s.Kind == ipc.Instance {
		p.lvsInstance(s.Name, s.To)
	}
	if s.Deleted {
		delete(p.notified, notify.Object{Kind: s.Kind, Name: s.Name})
	}
	p.recordState(s)
	if p.clouds.Moves(s.Name) {
		p.requestSnapshot() // so that the cloud provider learns of it at once
	} else if p.mesh() != nil {
		p.requestSnapshotSoon() // for the other members
	}
}

// notifyMissingStops notifies STOP at shutdown for every object that has not had one, because the
// vrrp process has died or never started.
func (p *process) notifyMissingStops() {
	snap := p.snapshots.Latest()
	for _, h := range p.cfg.Hooks {
		kind := ipc.ObjectKind(h.Kind)
		last := p.notified[notify.Object{Kind: kind, Name: h.Name}]
		if last == notify.Stop {
			continue
		}
		s := &ipc.State{
			Kind: kind, Name: h.Name, From: ipc.RouterState(last), To: ipc.Stopped, Priority: h.Priority,
			Reason: "the daemon ends", Cause: ipc.Cause{Code: reasoncode.Shutdown}, At: time.Now(),
		}
		if i := snap.Named(h.Name); i != nil && s.Kind == ipc.Instance {
			s.Priority = i.Effective
		}
		p.stateChanged(s)
	}
}

func (p *process) recordState(s *ipc.State) {
	var predecessor string
	var vacant time.Duration
	if s.Kind == ipc.Instance && s.From == ipc.Backup && s.To == ipc.Master {
		// The previous holder may be gone, and unable to record its side.
		predecessor, vacant = p.previousHolder(s)
	}
	p.recordEvent(events.StateChange(s, predecessor, vacant))
}

// previousHolder returns who held an instance before this node took over, according to the last
// adverts. If those are much older than the takeover, nobody is known to have held it, and silent
// is that time.
func (p *process) previousHolder(s *ipc.State) (previous string, silent time.Duration) {
	snap := p.snapshots.Latest()
	i := snap.Named(s.Name)
	m := p.mesh()
	if i == nil || m == nil {
		return "", 0
	}
	source, ago := i.Master, time.Duration(-1)
	for h := range xslices.Refs(i.Heard) {
		if age := s.At.Sub(snap.At) + time.Duration(h.AgeMS)*time.Millisecond; h.Source != "" && (ago < 0 || age < ago) {
			source, ago = h.Source, age
		}
	}
	limit := 2*time.Duration(i.DownMS)*time.Millisecond + time.Second
	if released := p.snapshots.ReleasedAt(s.Name); !released.IsZero() && (ago < 0 || s.At.Sub(released) < ago) {
		ago = s.At.Sub(released)
		if ago <= limit {
			return "", 0 // this node itself held it a moment ago
		}
	}
	if ago > limit {
		return "", ago
	}
	if source == "" {
		return "", 0
	}
	for _, n := range m.Gossip().View().Nodes {
		for _, x := range n.Digest.Instances {
			if x.Source.IsValid() && x.Source.String() == source {
				return n.Name, 0
			}
		}
	}
	return source, 0
}

// handleSnapshot compares a complete snapshot with the notified states, and catches up on
// transitions whose messages were lost. In the first snapshot after startup it only notifies STOP,
// which the previous control process may have died before doing.
func (p *process) handleSnapshot() {
	snap := p.snapshots.Latest()
	states := statesOf(&snap)
	for _, c := range states {
		object := notify.Object{Kind: c.Kind, Name: c.Name}
		last, known := p.notified[object]
		p.notified[object] = c.State
		missed := (known || c.State == notify.Stop) && last != c.State
		if missed && c.State != notify.Init {
			p.stateChanged(&ipc.State{
				Kind: c.Kind, Name: c.Name, From: ipc.RouterState(last), To: ipc.RouterState(c.State), Priority: c.Priority,
				Reason: "noticed late", Cause: ipc.Cause{Code: reasoncode.NoticedLate}, At: snap.At, Mark: c.Mark,
			})
		}
		if c.Kind == ipc.Instance {
			p.lvsInstance(c.Name, ipc.RouterState(c.State))
		}
	}
	p.connections.Observe(&snap)
	if p.shared.Boot == snap.Boot {
		p.notifier.Reconcile(states)
	} else {
		p.requestStates()
	}
	if m := p.mesh(); m != nil {
		p.yieldPartialGroups(m, &snap)
	}
	p.spreader.Observe(&snap)
	p.syncOverrides(&snap)
	// Instances that are still in INIT will be notified by their first transition.
	if p.repeatSeq != 0 && snap.Seq >= p.repeatSeq {
		p.repeatSeq = 0
		for _, c := range states {
			if c.State != notify.Init {
				p.notifier.Repeat(c.Change)
			}
		}
	}
	if m := p.mesh(); m != nil {
		p.publishState(m, &snap)
	}
}

// statesOf returns the states of all instances, and then of all groups.
func statesOf(snap *ipc.Snapshot) []notify.Transition {
	out := make([]notify.Transition, 0, len(snap.Instances)+len(snap.Groups))
	for i := range xslices.Refs(snap.Instances) {
		out = append(out, notify.Transition{Change: notify.Change{Kind: ipc.Instance, Name: i.Name, State: i.State, Priority: i.Effective}, Mark: i.Transition})
	}
	for _, g := range snap.Groups {
		out = append(out, notify.Transition{Change: notify.Change{Kind: ipc.Group, Name: g.Name, State: g.State}, Mark: g.Transition})
	}
	return out
}
