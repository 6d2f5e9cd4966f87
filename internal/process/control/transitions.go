package control

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// object identifies an instance or a sync group.
type object struct {
	kind ipc.ObjectKind
	name string
}

// stateChanged passes a report of the vrrp process on to the services.
func (p *process) stateChanged(s *ipc.State) {
	switch key := (object{s.Kind, s.Name}); {
	case s.Deleted:
		delete(p.states, key)
	case host.IsTransition(s):
		p.states[key] = s.To
	}
	if host.IsTransition(s) {
		p.snapshots.NoteTransition(s)
	}
	for service := range xslices.Refs(p.services) {
		if service.StateChanged != nil {
			service.StateChanged(s)
		}
	}
	if host.IsTransition(s) && p.mesh() != nil {
		p.requestSnapshotSoon() // for the other members
	}
}

// reportMissingStops reports STOP at shutdown for every object that has not had one, because the
// vrrp process has died or never started.
func (p *process) reportMissingStops() {
	snap := p.snapshots.Latest()
	for _, h := range p.cfg.Hooks {
		kind := ipc.ObjectKind(h.Kind)
		last := p.states[object{kind, h.Name}]
		if last == ipc.Stopped {
			continue
		}
		s := &ipc.State{
			Kind: kind, Name: h.Name, From: last, To: ipc.Stopped, Priority: h.Priority,
			Reason: "the daemon ends", Cause: ipc.Cause{Code: reasoncode.Shutdown}, At: time.Now(),
		}
		if i := snap.Named(h.Name); i != nil && s.Kind == ipc.Instance {
			s.Priority = i.Effective
		}
		p.stateChanged(s)
	}
}

// handleSnapshot catches up on the transitions whose messages were lost, and passes a complete
// snapshot on to the services.
func (p *process) handleSnapshot() {
	snap := p.snapshots.Latest()
	for i := range xslices.Refs(snap.Instances) {
		p.catchUp(&ipc.State{Kind: ipc.Instance, Name: i.Name, To: i.RouterState(), Priority: i.Effective, Mark: i.Transition, At: snap.At})
	}
	for _, g := range snap.Groups {
		p.catchUp(&ipc.State{Kind: ipc.Group, Name: g.Name, To: ipc.RouterState(g.State), Mark: g.Transition, At: snap.At})
	}
	for service := range xslices.Refs(p.services) {
		if service.Snapshot != nil {
			service.Snapshot(&snap)
		}
	}
}

// catchUp reports a state from a snapshot as a transition, if the services do not have it. Of the
// first state of an object it reports only STOP, which the previous control process may have died
// before doing.
func (p *process) catchUp(s *ipc.State) {
	key := object{s.Kind, s.Name}
	last, known := p.states[key]
	p.states[key] = s.To
	if missed := (known || s.To == ipc.Stopped) && last != s.To; missed && s.To != ipc.Init {
		s.From, s.Reason, s.Cause = last, "noticed late", ipc.Cause{Code: reasoncode.NoticedLate}
		p.stateChanged(s)
	}
}
