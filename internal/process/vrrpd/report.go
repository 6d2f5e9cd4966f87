package vrrpd

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Report implements speaker.Host. It turns the Router's reports into log lines and messages.
func (p *process) Report(a vrrp.Action) {
	switch a := a.(type) {
	case *vrrp.StateChanged:
		p.stateChanged(a)
	case *vrrp.GroupChanged:
		p.groupChanged(a)
	case *vrrp.PriorityChanged:
		i := p.instances[a.Instance]
		if i.changesLevel { // routine in a pool, so there is no event and no script
			p.log.Debug("level in the pool changed", "instance", i.cfg.Name, "from", a.From, "to", a.To)
			return
		}
		p.log.Info(fmt.Sprintf("(%s) Changing effective priority from %d to %d", i.cfg.Name, a.From, a.To), "reason", a.Reason)
		p.event(reasoncode.PriorityChanged, i.cfg.Name, fmt.Sprintf("priority %d -> %d: %s", a.From, a.To, a.Reason))
		p.priorityChanged(i, a)
	case *vrrp.Note:
		p.noted(a)
	case *vrrp.SendAdvert, *vrrp.Hold, *vrrp.Release, *vrrp.Announce, *vrrp.WantHold:
		// The speaker carries these out itself.
	}
}

func (p *process) stateChanged(a *vrrp.StateChanged) {
	i := p.instances[a.Instance]
	level := slog.LevelInfo
	if a.To == vrrp.Fault {
		level = slog.LevelWarn
	}
	s := &ipc.State{
		Kind: ipc.Instance, Name: i.cfg.Name, From: ipc.StateOf(a.From), To: ipc.StateOf(a.To),
		Priority: int(a.Priority), Reason: a.Reason, Cause: ipc.CauseOf(a.Cause), At: time.Now(),
	}
	p.logState(level, s, "(%s) Entering %s STATE")
	if i.removed && a.To == vrrp.Stopped {
		// An instance that a reload removes is reported only as DELETED, and before the reload's
		// new instances, which may reuse its name.
		gone := *s
		gone.To, gone.Reason, gone.Deleted = ipc.Deleted, "", true
		if i.successor != "" {
			gone.Successor = ipc.Successor{Kind: ipc.Instance, Name: i.successor}
		}
		p.sendState(&gone)
		return
	}
	if a.From == vrrp.Fault && a.To == vrrp.Backup {
		p.announceSource(i)
	}
	if a.To == vrrp.Active {
		p.states.setLeaseEnd(i, p.speaker.Quorum.LeaseEnd(i.id))
	}
	p.sendState(s)
}

var noteTexts = map[vrrp.NoteKind]string{
	vrrp.LowerPriorityDiscarded: "received a lower priority advert, discarding it",
	vrrp.LowerPriorityRejected:  "received a lower priority advert, staying MASTER",
	vrrp.SameAddress:            "received an advert with our own address and priority: two routers share an address",
	vrrp.TwoOwners:              "another router claims to own the addresses (priority 255): one of the two configurations is wrong",
	vrrp.PreemptDelayed:         "waiting for preempt_delay before preempting",
	vrrp.GroupNotReady:          "waiting for the sync group before becoming MASTER",
	vrrp.IntervalLearnt:         "learnt the master's advert interval",
}

func (p *process) noted(a *vrrp.Note) {
	i := p.instances[a.Instance]
	p.log.Debug(noteTexts[a.Kind], "instance", i.cfg.Name, "priority", a.Priority)
	switch a.Kind {
	case vrrp.LowerPriorityRejected:
		if i.cfg.Priority != 0 {
			p.rxLowerPriority(i, a)
		}
	case vrrp.SameAddress, vrrp.TwoOwners:
		p.event(reasoncode.DuplicateRouter, i.cfg.Name, noteTexts[a.Kind])
	case vrrp.LowerPriorityDiscarded, vrrp.PreemptDelayed, vrrp.GroupNotReady, vrrp.IntervalLearnt:
	}
}

// Event implements speaker.Host.
func (p *process) Event(code reasoncode.Code, id vrrp.InstanceID, text string) {
	name := ""
	if i := p.lookup(id); i != nil {
		name = i.cfg.Name
	}
	level := slog.LevelWarn
	kind := code.Kind()
	if kind == reasoncode.KindVerified || kind == reasoncode.KindMesh || code == reasoncode.VerdictLifted {
		level = slog.LevelInfo // good news
	}
	p.log.Log(p.ctx, level, text, "instance", name, "kind", kind)
	p.event(code, name, text)
}

// logState logs a state change. s must not be modified afterwards, because the line is formatted
// later.
func (p *process) logState(level slog.Level, s *ipc.State, format string) {
	h, ok := p.log.Handler().(bufferedHandler)
	if !ok {
		h = bufferedHandler{p.log.Handler(), &p.logBuffer}
	}
	h.compose(p.ctx, level, s.At, func() (string, []slog.Attr) {
		attrs := []slog.Attr{slog.String("from", string(s.From)), slog.Int("priority", s.Priority), slog.String("reason", s.Reason)}
		if s.Kind == ipc.Group {
			attrs = slices.Delete(attrs, 1, 2)
		}
		return fmt.Sprintf(format, s.Name, s.To), attrs
	})
}

func (p *process) sendState(s *ipc.State) {
	if s.ChangesState() {
		s.Mark = p.states.table.Advance(p.states.slot(s.Kind, s.Name))
	}
	p.send(&ipc.Message{State: s})
}

func (p *process) groupChanged(a *vrrp.GroupChanged) {
	name := p.speaker.GroupName(a.Group)
	s := &ipc.State{Kind: ipc.Group, Name: name, From: ipc.StateOf(a.From), To: ipc.StateOf(a.To), Reason: a.Reason, Cause: ipc.CauseOf(a.Cause), At: time.Now()}
	p.logState(slog.LevelInfo, s, "VRRP_Group(%s) Syncing instances to %s state")
	p.sendState(s)
}

func (p *process) rxLowerPriority(i *instance, a *vrrp.Note) {
	v, ok := p.speaker.Instance(i.id)
	if !ok {
		return
	}
	answer := ", forcing new election" // keepalived's words: this node sends an advert at once
	if i.cfg.LowerPrioNoAdvert {
		answer = ""
	}
	p.log.Info(fmt.Sprintf("(%s) Received advert from %s with lower priority %d, ours %d%s", i.cfg.Name, a.Source, a.Priority, v.Effective, answer))
	p.sendState(&ipc.State{
		Kind: ipc.Instance, Name: i.cfg.Name, From: ipc.Master, To: ipc.MasterRxLowerPri,
		Priority: int(v.Effective), At: time.Now(), RxLowerPri: true,
	})
}

// Promote implements fencing.Host.
func (p *process) Promote(id vrrp.InstanceID) {
	v, _ := p.speaker.Instance(id)
	s := ipc.State{Kind: ipc.Instance, Name: v.Name, From: ipc.Master, To: ipc.Master, Priority: int(v.Effective), At: time.Now(), Repeated: true}
	p.sendState(&s)
	if v.Group == vrrp.NoGroup {
		return
	}
	for _, g := range p.speaker.Groups() {
		if g.Members[len(g.Members)-1] == id {
			group := s
			group.Kind, group.Name = ipc.Group, g.Name
			group.Priority = 0
			p.sendState(&group)
		}
	}
}

// priorityChanged notifies the control process, which knows whether the instance has
// notify_priority_changes.
func (p *process) priorityChanged(i *instance, a *vrrp.PriorityChanged) {
	word := ipc.BackupPriority
	if v, ok := p.speaker.Instance(i.id); ok && v.State == vrrp.Active {
		word = ipc.MasterPriority
	}
	s := &ipc.State{Kind: ipc.Instance, Name: i.cfg.Name, To: word, Priority: int(a.To), At: time.Now(), NewPriority: true}
	if a.Tracker != "" && a.To < a.From {
		s.Cause = ipc.Cause{Code: reasoncode.TrackerFailed, Tracker: string(a.Tracker), Detail: a.Reason}
	}
	p.sendState(s)
}

// refusedGap is the least time between two notifications of rejected adverts. A misconfigured
// neighbour sends only one per interval.
const refusedGap = vrrp.Instant(10 * time.Millisecond)

// Refused implements speaker.Refuser, for traps.
func (p *process) Refused(id vrrp.InstanceID, v packet.Verdict, from netip.Addr) {
	i := p.lookup(id)
	now := speaker.Now()
	if i == nil || !p.cfg.ReportRefused || now-p.refusedAt < refusedGap {
		return
	}
	p.refusedAt = now
	p.send(&ipc.Message{Refused: &ipc.Refused{Instance: i.cfg.Name, Counter: v.Counter(), From: from}})
}

// UnknownRouter implements speaker.Host. The control process decides whether the sender is a member
// of the mesh. log_unknown_vrids logs one line per sender.
func (p *process) UnknownRouter(x speaker.UnknownRouter) {
	if p.cfg.LogUnknown {
		p.log.Info("ignoring adverts of an unknown VRID", "iface", x.Interface, "vrid", x.VRID, "family", x.Family, "from", x.Source)
	}
	p.send(&ipc.Message{UnknownRouter: &ipc.UnknownRouter{
		Interface: x.Interface, Family: int(x.Family), VRID: int(x.VRID), Source: x.Source, Priority: int(x.Priority), Version: int(x.Version),
	}})
}
