package control

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// localStateDir returns where the event log, maintenance and holds of this node are kept: in
// data_dir or, without a mesh, in the run directory, which a reboot empties. A reload may move them.
func localStateDir(cfg *settings.Control) string {
	if cfg.Mesh != nil {
		return cfg.Mesh.DataDir
	}
	return cfg.RunDir
}

const eventLogServiceName = "event log"

// eventLogService stores the event log, and adds the transitions to it.
type eventLogService struct {
	p   *process
	dir string // empty before the first configuration
}

func (l *eventLogService) service() host.Service {
	return host.Service{Name: eventLogServiceName, HandOver: host.Rebuilt, Apply: l.apply, StateChanged: host.OnTransition(l.recordState)}
}

func (l *eventLogService) apply(o *host.Offer) {
	p, dir := l.p, localStateDir(&o.Config)
	switch l.dir {
	case dir:
	case "":
		if err := p.eventLog.Keep(dir, func(err error) { p.log.Error("cannot write the event log", "err", err) }); err != nil {
			p.log.Error("cannot read earlier events", "err", err)
		}
	default:
		go func() { // the disk may be slow
			err := safepath.MkdirAll(dir, 0o700)
			if err == nil {
				err = p.eventLog.Move(dir)
			}
			if err != nil {
				p.log.Error("cannot move the event log, so earlier events are lost at the next start", "err", err)
			}
		}()
	}
	l.dir = dir
}

func (l *eventLogService) recordState(s *ipc.State) {
	var predecessor string
	var vacant time.Duration
	if s.Kind == ipc.Instance && s.From == ipc.Backup && s.To == ipc.Master {
		// The previous holder may be gone, and unable to record its side.
		predecessor, vacant = l.previousHolder(s)
	}
	e := events.StateChange(s, predecessor, vacant)
	e.Node, e.PeerName = l.p.node(), l.p.memberAt(e.Peer)
	if s.Kind == ipc.Instance {
		l.recordHalf(s, &e)
	}
	l.p.recordEvent(e)
}

// recordHalf adds a transition to the history of moves. When many instances move together, some
// messages are lost. The snapshot that has revealed such a transition still has its time and cause.
func (l *eventLogService) recordHalf(s *ipc.State, e *events.Event) {
	if s.Cause.Code == reasoncode.NoticedLate {
		snap := l.p.snapshots.Latest()
		if i := snap.Named(s.Name); i != nil && explainsTransition(i) {
			s = new(*s)
			s.At = i.Since
			s.Reason, s.Cause = i.Reason, i.Cause
			e = new(events.StateChange(s, "", 0))
			e.Node, e.PeerName = l.p.node(), l.p.memberAt(e.Peer)
		}
	}
	l.p.moves.StateChanged(s, e)
}

// explainsTransition reports whether the cause of an instance's state can be that of a release or takeover.
// Otherwise more than one transition was lost.
func explainsTransition(i *ipc.InstanceStatus) bool {
	isLater := !i.IsMaster() && (i.Cause.Code == reasoncode.FaultCleared || i.Cause.Code == reasoncode.Startup)
	return i.Cause.Code != "" && !i.Since.IsZero() && !isLater
}

// memberAt returns the name of the member that sends its adverts from source, or "".
func (p *process) memberAt(source netip.Addr) string {
	m := p.mesh()
	if m == nil || !source.IsValid() {
		return ""
	}
	for _, n := range m.Gossip().View().Nodes {
		for _, x := range n.Digest.Instances {
			if x.Source == source {
				return n.Name
			}
		}
	}
	return ""
}

// previousHolder returns who held an instance before this node took over, according to the last
// adverts. If those are much older than the takeover, nobody is known to have held it, and silent
// is that time.
func (l *eventLogService) previousHolder(s *ipc.State) (previous string, silent time.Duration) {
	snap := l.p.snapshots.Latest()
	i := snap.Named(s.Name)
	if i == nil || l.p.mesh() == nil {
		return "", 0
	}
	source, ago := i.Master, time.Duration(-1)
	for h := range xslices.Refs(i.Heard) {
		if age := s.At.Sub(snap.At) + time.Duration(h.AgeMS)*time.Millisecond; h.Source != "" && (ago < 0 || age < ago) {
			source, ago = h.Source, age
		}
	}
	limit := 2*time.Duration(i.DownMS)*time.Millisecond + time.Second
	if released := l.p.snapshots.ReleasedAt(s.Name); !released.IsZero() && (ago < 0 || s.At.Sub(released) < ago) {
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
	address, _ := netip.ParseAddr(source) // an invalid address matches no member
	return cmp.Or(l.p.memberAt(address), source), 0
}
