package notify

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/internal/util/account"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Process is what the package needs from the control process.
type Process interface {
	host.Loop
	// Event and Alarm are those of host.Host.
	Event(code reasoncode.Code, instance, text string)
	Alarm(name string, a *status.Alarm)
	// RequestSnapshot asks the vrrp process for a snapshot, and returns its sequence number.
	RequestSnapshot() uint64
}

// Settings are the Service's other dependencies.
type Settings struct {
	Log  *slog.Logger
	Exec *script.Executor
	// Activity is notified of each script and each line on a FIFO.
	Activity Activity
	// MailSender returns the function that mails a state change under a configuration.
	MailSender func(*settings.Mail) func(Change)
	// NoteAlarm shows an alarm that expires by itself.
	NoteAlarm func(status.Alarm)
}

// Service passes the states on to notify scripts, FIFOs and mail. It belongs to the loop.
type Service struct {
	proc     Process
	set      Settings
	log      *slog.Logger
	notifier *Notifier
	stopTime time.Duration // child_wait_time of the active configuration

	shared          ipc.SharedStates // whose state table the notifier has; zero if none
	statesRequested bool             // see requestStates
	// repeat asks for the states to be written to the FIFOs again once the vrrp process has reloaded.
	// repeatSeq is the number of the snapshot that has them.
	repeat    bool
	repeatSeq uint64
}

// NewService returns a Service without scripts.
func NewService(proc Process, set Settings) *Service {
	return &Service{proc: proc, set: set, log: set.Log, notifier: New(set.Exec, set.Log, scriptObserver{proc, set.Log})}
}

// Notifier returns the Notifier, which also serves load balancing.
func (s *Service) Notifier() *Notifier { return s.notifier }

// Subscriptions returns the Service's entry in the list of the control process.
func (s *Service) Subscriptions() host.Service {
	return host.Service{
		Name: host.NotifyService, HandOver: s.handOver, AwaitIdle: s.awaitIdle,
		Prepare: s.prepare, Stopping: s.notifier.Last, Stop: s.stop,
		StateChanged: s.stateChanged, Snapshot: s.snapshot, VRRPReady: s.vrrpReady, VRRPCrashed: s.vrrpCrashed, FromVRRP: s.fromVRRP,
		After: []host.Predecessor{
			{Name: host.CloudService, Reason: "clients are waiting for the provider to move the address"},
			{Name: host.GraceService, Reason: "the scripts report to the grace as soon as they have their configuration"},
		},
	}
}

func (s *Service) awaitIdle(ctx context.Context) (busy string) {
	if s.notifier.Flush(ctx) != nil {
		return "a notify script is still running"
	}
	return ""
}

func (s *Service) handOver(left *host.Bequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), host.SettleTimeout)
	defer cancel()
	s.notifier.AwaitStarts(ctx)
	return s.notifier.HandOver(&left.State, left.Files)
}

func (s *Service) prepare(o *host.Offer) (apply func(), err error) {
	cfg := Config{Hooks: map[Object]Hooks{}, Mail: s.set.MailSender(&o.Config.Mail), Activity: s.set.Activity}
	cfg.DemotionLimit = timing.DemotionTimeout + o.Config.StopTime
	resolve := func(c *settings.Command) *script.Command {
		if c == nil {
			return nil
		}
		cmd, err := o.Resolve(c) // nil after an error
		if err != nil {
			o.Defect("a notify script is disabled", "err", err)
		}
		return cmd
	}
	for _, h := range o.Config.Hooks {
		cfg.Hooks[Object{Kind: ipc.ObjectKind(h.Kind), Name: h.Name}] = Hooks{
			Master: resolve(h.Master), Backup: resolve(h.Backup), Fault: resolve(h.Fault), Stop: resolve(h.Stop), Any: resolve(h.Any),
			MasterRxLowerPri: resolve(h.MasterRxLowerPri), Deleted: resolve(h.Deleted), TellDeleted: h.Deleted != nil || h.DeletedBare,
			Mail: h.Mail, TellPriority: h.NotifyPriority, Leased: h.Leased,
		}
	}
	for _, f := range o.Config.FIFOs {
		fc := FIFOConfig{Path: f.Path, VRRPOnly: f.VRRPOnly, LVSOnly: f.LVSOnly, Umask: o.Config.Umask, Script: resolve(f.Script)}
		owner, err := facts.Get(o.Facts, "account", f.User+":"+f.Group, func() (ids [2]*uint32, err error) {
			ids[0], ids[1], err = lookupAccount(f.User, f.Group)
			return ids, err
		})
		if fc.UID, fc.GID = owner[0], owner[1]; err != nil {
			o.Defect("cannot look up the FIFO's owner, so it belongs to the daemon's user", "fifo", f.Path, "err", err)
		}
		cfg.FIFOs = append(cfg.FIFOs, fc)
	}
	return func() {
		s.stopTime = o.Config.StopTime
		s.repeat = !o.IsFirst && o.Config.StatesOnReload
		s.notifier.Inherit(&o.Inherited.State, o.Inherited.Files)
		if err := s.notifier.Apply(cfg); err != nil {
			o.Defect("a FIFO cannot be used", "err", err)
		}
	}, nil
}

// stop gives the last notify scripts child_wait_time to finish.
func (s *Service) stop() {
	s.notifier.AwaitStops()
	scripts, cancel := context.WithTimeout(context.Background(), s.stopTime)
	defer cancel()
	if err := s.notifier.FlushLast(scripts); err != nil {
		s.log.Warn("killing notify scripts that still run at shutdown; raise child_wait_time to give them longer", "limit", s.stopTime)
	}
	ctx, cancel := context.WithTimeout(context.Background(), host.FlushTimeout)
	defer cancel()
	s.notifier.Close(ctx)
}

// lookupAccount resolves a user and a group name. It returns nil IDs for an empty user name.
func lookupAccount(name, group string) (uid, gid *uint32, err error) {
	if name == "" {
		return nil, nil, nil
	}
	found, err := account.Lookup(name, group)
	if err != nil {
		return nil, nil, err
	}
	return &found.UID, &found.GID, nil
}

// scriptObserver shows in status and events what happens to notify scripts.
type scriptObserver struct {
	proc Process
	log  *slog.Logger
}

// ScriptProblem implements notify.Observer.
func (o scriptObserver) ScriptProblem(of Object, text string) {
	condition := fmt.Sprintf("%s %s %q", status.OfNotify, of.Kind, of.Name)
	if text == "" {
		o.proc.Alarm(condition, nil)
		return
	}
	o.proc.Alarm(condition, new(status.NewAlarm(status.OfNotify, text+". Fix the script and run it by hand; a reload clears this warning")))
}

// Demoted implements notify.Observer.
func (o scriptObserver) Demoted(c Change, reason string) {
	text := fmt.Sprintf("notifying the scripts of %s of %s because %s", c.Name, c.State, reason)
	o.log.Warn(text)
	o.proc.Event(reasoncode.ScriptsDemoted, c.Name, text)
	o.proc.RequestSnapshot() // the reply promotes them again if the lease was renewed after all
}

// stateChanged passes a message of the vrrp process to scripts, FIFOs and mail.
func (s *Service) stateChanged(state *ipc.State) {
	change := Change{Kind: state.Kind, Name: state.Name, State: string(state.To), Priority: state.Priority}
	if state.Repeated {
		s.notifier.Promote(change)
	} else if state.RxLowerPri || state.NewPriority {
		s.notifier.Notify(change)
	} else if !s.notifier.Transition(Transition{Change: change, From: string(state.From), Mark: state.Mark, At: state.At, Successor: Object(state.Successor)}) {
		s.proc.RequestSnapshot()
	}
}

func (s *Service) vrrpReady(boot uint64, _ bool) {
	s.vrrpReplaced(boot)
	if s.repeat {
		s.repeat = false
		s.repeatSeq = s.proc.RequestSnapshot()
	}
}

// snapshot has the scripts catch up with the current states.
func (s *Service) snapshot(snap *ipc.Snapshot) {
	states := statesOf(snap)
	if s.shared.Boot == snap.Boot {
		s.notifier.Reconcile(states)
	} else {
		s.requestStates()
	}
	if s.repeatSeq == 0 || snap.Seq < s.repeatSeq {
		return
	}
	s.repeatSeq = 0
	for _, c := range states {
		if c.State != Init { // such an instance is notified by its first transition
			s.notifier.Repeat(c.Change)
		}
	}
}

// statesOf returns the states of all instances, and then of all groups.
func statesOf(snap *ipc.Snapshot) []Transition {
	out := make([]Transition, 0, len(snap.Instances)+len(snap.Groups))
	for i := range xslices.Refs(snap.Instances) {
		out = append(out, Transition{Kind: ipc.Instance, Name: i.Name, State: i.State, Priority: i.Effective, Mark: i.Transition})
	}
	for _, g := range snap.Groups {
		out = append(out, Transition{Kind: ipc.Group, Name: g.Name, State: g.State, Mark: g.Transition})
	}
	return out
}
