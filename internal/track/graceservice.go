package track

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	// backgroundPoll is how often the processes that a notify script has left behind are polled.
	backgroundPoll = 50 * time.Millisecond
	// maxDampedNames is how many instances an alarm about damping names.
	maxDampedNames = 3
)

// Grace connects the notify scripts and the checks to a grace.Machine, and reports its decisions.
// Its methods may be called from any goroutine, except for those of the host.Service.
type Grace struct {
	proc  Process
	log   *slog.Logger
	probe func(id string) // runs a check out of turn, on the loop

	mu      sync.Mutex // taken after the mutexes of the notifier and the trackers
	machine grace.Machine
	timer   *time.Timer     // runs advance; nil until it is first needed
	damped  map[string]bool // the checks that have an alarm
}

// Subscriptions returns the entry that gets the configuration.
func (g *Grace) Subscriptions() host.Service {
	return host.Service{Name: host.GraceService, HandOver: g.handOver, Apply: g.apply}
}

// StateSubscriptions returns the entry that follows the transitions.
func (g *Grace) StateSubscriptions() host.Service {
	return host.Service{
		Name: host.GraceStatesService, HandOver: host.Rebuilt, StateChanged: host.OnTransition(g.transition), Snapshot: g.snapshot,
		After: []host.Predecessor{{Name: host.NotifyService, Reason: "the scripts of a transition must not wait for the grace"}},
	}
}

func (g *Grace) handOver(left *host.Bequest) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	left.State.Graces = g.machine.Save(time.Now())
	return nil
}

func (g *Grace) apply(o *host.Offer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.machine.Configure(o.Config.Graces)
	g.machine.Inherit(time.Now(), o.Inherited.State.Graces)
	g.reportDampingLocked()
	g.scheduleLocked()
}

func (g *Grace) transition(s *ipc.State) {
	if s.Kind != ipc.Instance {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	_, yielded := g.machine.Yields(s.Name)
	if s.To == ipc.Master {
		g.machine.TookOver(time.Now(), s.Name)
	} else {
		g.machine.SetHeld(s.Name, false)
	}
	if _, yields := g.machine.Yields(s.Name); yields != yielded {
		g.proc.RequestSnapshotSoon() // its reply updates the overrides
	}
	if len(g.damped) > 0 {
		g.scheduleLocked()
	}
}

// snapshot learns the states that a previous control process has seen begin.
func (g *Grace) snapshot(snap *ipc.Snapshot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range xslices.Refs(snap.Instances) {
		g.machine.SetHeld(i.Name, i.RouterState() == ipc.Master)
	}
}

// Override is the host.OverrideFunc that lets other nodes go first.
func (g *Grace) Override(i *ipc.InstanceStatus) host.Override {
	g.mu.Lock()
	defer g.mu.Unlock()
	id, yields := g.machine.Yields(i.Name)
	switch {
	case !yields:
		return host.Override{}
	case g.damped[id]:
		return host.Leave(i, id+" is damped")
	}
	return host.Leave(i, id+" fails during its grace")
}

func ownerOf(o notify.Object) grace.Owner {
	return grace.Owner{Name: o.Name, IsGroup: o.Kind == ipc.Group}
}

// ScriptStarted implements notify.Activity.
func (g *Grace) ScriptStarted(o notify.Object, process *script.Run) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if id, matters := g.machine.ScriptStarted(time.Now(), ownerOf(o)); matters {
		go g.follow(id, process)
	}
}

// LineWritten implements notify.Activity.
func (g *Grace) LineWritten(o notify.Object) {
	g.mu.Lock()
	id, matters := g.machine.ScriptStarted(time.Now(), ownerOf(o))
	g.mu.Unlock()
	if matters {
		g.ended(id, grace.Succeeded)
	}
}

// follow reports the end of a script, and of the processes that it leaves behind.
func (g *Grace) follow(id grace.RunID, process *script.Run) {
	<-process.Ended()
	if !process.HasBackground() {
		g.ended(id, phrase.Either(process.Result().OK(), grace.Succeeded, grace.Failed))
		return
	}
	g.ended(id, grace.Background)
	for end := time.Now().Add(grace.BackgroundTime); process.HasBackground() && time.Now().Before(end); {
		time.Sleep(backgroundPoll)
	}
	g.ended(id, grace.Succeeded)
}

func (g *Grace) ended(id grace.RunID, outcome grace.Outcome) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.machine.ScriptEnded(time.Now(), id, outcome)
	g.scheduleLocked()
}

// defers is the track.Deferrer of all checks.
func (g *Grace) defers(id string, r grace.Result, cause string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	before := g.machine.State(id)
	deferred := g.machine.Defers(now, id, r)
	after := g.machine.State(id)
	switch {
	case after.Deferred && !before.Deferred:
		g.record(reasoncode.CheckDeferred, fmt.Sprintf("%s fails (%s) right after a takeover or a notify script, and has a grace of %.1f s",
			id, cause, after.GraceEnd.Sub(now).Seconds()))
	case before.Deferred && r.OK:
		g.record(reasoncode.GraceEnded, id+" passes again within its grace")
	case before.Deferred && !after.Deferred:
		g.record(reasoncode.GraceExpired, fmt.Sprintf("%s still fails (%s) at the end of its grace", id, cause))
	}
	if r.Decisive {
		g.reportDampingLocked()
		g.scheduleLocked()
	}
	if after.Deferred != before.Deferred {
		g.updateOverrides()
	}
	return deferred
}

// graceLeft returns how much longer the failure of a check is deferred, or 0 if it is not.
func (g *Grace) graceLeft(id string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.machine.State(id)
	if !s.Deferred {
		return 0
	}
	return max(time.Until(s.GraceEnd), time.Millisecond) // it lasts until the next result
}

// scheduleLocked arms the timer for the machine's deadline.
func (g *Grace) scheduleLocked() {
	switch at := g.machine.Deadline(); {
	case at.IsZero():
	case g.timer == nil:
		g.timer = time.AfterFunc(time.Until(at), g.advance)
	default:
		g.timer.Reset(time.Until(at))
	}
}

func (g *Grace) advance() {
	g.mu.Lock()
	probes := g.machine.Advance(time.Now())
	g.reportDampingLocked()
	g.scheduleLocked()
	g.mu.Unlock()
	for _, id := range probes {
		g.proc.OnLoop(func() { g.probe(id) })
	}
}

// updateOverrides has the loop compare the overrides with a new snapshot. It does not wait, because
// the loop may be waiting for a mutex that the caller holds.
func (g *Grace) updateOverrides() {
	go g.proc.OnLoop(g.proc.RequestSnapshotSoon)
}

// reportDampingLocked raises and clears the alarms, with an event for each change.
func (g *Grace) reportDampingLocked() {
	damped := g.machine.Damped()
	changed := false
	for id := range g.damped {
		if !slices.Contains(damped, id) {
			delete(g.damped, id)
			g.proc.Alarm(dampingCondition(id), nil)
			g.record(reasoncode.DampingEnded, "failovers are no longer damped for "+id)
			changed = true
		}
	}
	for _, id := range damped {
		if !g.damped[id] {
			g.damped[id] = true
			alarm := dampingAlarm(id, g.machine.Trackers(id))
			g.proc.Alarm(dampingCondition(id), &alarm)
			g.record(reasoncode.DampingStarted, alarm.Text)
			changed = true
		}
	}
	if changed {
		g.updateOverrides()
	}
}

func dampingCondition(id string) string { return fmt.Sprintf("%s %q", status.OfDamping, id) }

func dampingAlarm(id string, instances []string) status.Alarm {
	subject := strings.Join(instances[:min(len(instances), maxDampedNames)], ", ")
	if more := len(instances) - maxDampedNames; more > 0 {
		subject += fmt.Sprintf(" and %d more", more)
	}
	a := status.NewAlarm(status.OfDamping, fmt.Sprintf(
		"Failovers of %s are damped, because %s keeps failing right after this node takes over. Such a failure now counts up to %.0f s later. "+
			"Find out what stops the service after a takeover, such as a notify script. Damping ends %.0f s after the last such failure",
		subject, id, grace.MaxGrace.Seconds(), grace.CalmTime.Seconds()))
	if len(instances) == 1 {
		a.Instance = instances[0]
	}
	return a
}

func (g *Grace) record(code reasoncode.Code, text string) {
	g.log.Info(text)
	g.proc.Event(code, "", text)
}
