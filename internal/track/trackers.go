package track

import (
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Process is what the package needs from the control process.
type Process interface {
	host.Loop
	// Event and Alarm are those of host.Host.
	Event(code reasoncode.Code, instance, text string)
	Alarm(name string, a *status.Alarm)
	// RequestSnapshotSoon asks for a snapshot, whose arrival updates the priority overrides. Only the
	// loop may call it.
	RequestSnapshotSoon()
}

// Service runs the vrrp_scripts, and watches the tracked files and processes. It belongs to the
// loop, except where a method says otherwise.
type Service struct {
	// Grace defers the failures of the checks. It has entries of its own in the list of services.
	Grace *Grace

	proc            Process
	log             *slog.Logger
	fileSubscribers []func(id string, value int)

	scripts       *Tracker      // may be used from any goroutine
	files         *Files        // nil until a file is tracked
	procs         *Processes    // nil until a process is tracked
	brokenScripts []ipc.Tracker // cannot run; they count as failed, and status says why
	// recorded has the last event of each script and process. Their states are announced again
	// after each reload, which is no new result.
	recorded map[string]string
}

// NewService returns a Service without trackers.
func NewService(proc Process, exec *script.Executor, log *slog.Logger) *Service {
	t := &Service{proc: proc, log: log, recorded: map[string]string{}}
	t.Grace = &Grace{proc: proc, log: log, probe: t.probe, damped: map[string]bool{}}
	t.scripts = NewTracker(exec, log, t.scriptChanged)
	t.scripts.SetDeferrer(t.Grace.defers)
	t.scripts.OnFailing(func(id string, on bool) {
		proc.OnLoop(func() { proc.SendVRRP(&ipc.Message{Failing: &ipc.Failing{ID: id, On: on}}) })
	})
	return t
}

// Subscriptions returns the Service's entry in the list of the control process.
func (t *Service) Subscriptions() host.Service {
	return host.Service{
		Name: host.TrackerService, HandOver: t.handOver, Prepare: t.prepare, Quiesce: t.close, VRRPReady: t.announce,
		Report: t.report,
		After:  []host.Predecessor{{Name: host.GraceService, Reason: "the checks report to the grace as soon as they have their configuration"}},
	}
}

func (t *Service) report(n *status.Node) {
	t.addScriptDetails(n.Instances)
	for _, w := range t.scripts.ExpiryWarnings(time.Now()) {
		n.Alarms = append(n.Alarms, alarms.OfExpiry(w, "Renew it, or the check fails"))
	}
}

func (t *Service) handOver(left *host.Bequest) error {
	left.State.Scripts = t.scripts.Save()
	if t.procs != nil {
		left.State.Processes = t.procs.Save()
	}
	if t.files != nil {
		left.State.Files = t.files.Save()
	}
	t.close()
	return nil
}

// probe runs a script, or counts a process, out of turn.
func (t *Service) probe(id string) {
	t.scripts.Probe(id)
	if t.procs != nil {
		t.procs.Probe()
	}
}

// FileStates returns the values of the tracked files, or nil if none has been tracked.
func (t *Service) FileStates() []FileState {
	if t.files == nil {
		return nil
	}
	return t.files.States()
}

// ProcessStates returns the states of the tracked processes, or nil if none has been tracked.
func (t *Service) ProcessStates() []ProcessState {
	if t.procs == nil {
		return nil
	}
	return t.procs.States()
}

func (t *Service) prepare(o *host.Offer) (apply func(), err error) {
	var scripts []ScriptConfig
	var broken []ipc.Tracker
	for _, s := range o.Config.Scripts {
		check := ScriptConfig{
			ID: s.ID, Interval: s.Interval, Timeout: s.Timeout, Rise: s.Rise, Fall: s.Fall, InitFail: s.InitFail, PrimaryOnly: s.PrimaryOnly,
			StopsDaemon: s.StopsDaemon,
		}
		if s.Check.URL != "" {
			check.URL = endpointConfig(&s.Check)
			scripts = append(scripts, check)
			continue
		}
		c, err := o.Resolve(&s.Command)
		if err != nil {
			o.Defect("a check cannot run and counts as failed", "check", s.Name, "err", err)
			broken = append(broken, ipc.Tracker{ID: s.ID, State: ipc.TrackerDown, Cause: err.Error() + ", then reload"})
			continue
		}
		check.Command = *c
		scripts = append(scripts, check)
	}
	return func() { t.apply(o, scripts, broken) }, nil
}

func endpointConfig(c *config.URLCheck) *probe.EndpointConfig {
	out := &probe.EndpointConfig{URL: c.URL, Host: c.Host, CAFile: c.CAFile, CertFile: c.CertFile, KeyFile: c.KeyFile, Insecure: c.Insecure}
	if query, isDNS := c.DNSQuery(); isDNS {
		out.DNSName, out.DNSType = query.Name, query.TypeNumber()
	}
	for _, r := range c.Status {
		out.Status = append(out.Status, probe.StatusRange(r))
	}
	return out
}

func (t *Service) apply(o *host.Offer, scripts []ScriptConfig, broken []ipc.Tracker) {
	t.scripts.Inherit(scripts, o.Inherited.State.Scripts)
	previous := t.scripts.Details()
	for s := range xslices.Refs(scripts) {
		if _, known := previous[s.ID]; !known {
			delete(t.recorded, s.ID)
		}
	}
	t.scripts.Apply(scripts)
	t.applyProcessesAndFiles(o)
	t.brokenScripts = broken
	for _, s := range broken {
		t.Grace.defers(s.ID, grace.Result{Began: time.Now()}, s.Cause) // ends a grace
	}
	t.announceBrokenScripts()
}

// announce sends the state of every tracker to the vrrp process.
func (t *Service) announce(uint64, bool) {
	t.scripts.Announce()
	t.announceBrokenScripts()
	if t.files != nil {
		t.files.Announce()
	}
	if t.procs != nil {
		t.procs.Announce()
	}
}

func (t *Service) close() {
	t.scripts.Close()
	if t.files != nil {
		t.files.Close()
	}
	if t.procs != nil {
		t.procs.Close()
	}
}

func (t *Service) applyProcessesAndFiles(o *host.Offer) {
	if t.procs == nil && len(o.Config.Processes) > 0 {
		t.procs = NewProcesses(0, t.log, t.scriptChanged)
		t.procs.SetDeferrer(t.Grace.defers)
	}
	if t.procs != nil {
		t.procs.Enlarge(o.Config.ProcessBuffer)
		t.procs.Inherit(o.Inherited.State.Processes)
		t.procs.Apply(o.Config.Processes)
	}
	if t.files == nil {
		if len(o.Config.Files) == 0 {
			return
		}
		files, err := NewFiles(t.log, func(id string, value int, cause string) {
			t.proc.OnLoop(func() {
				t.proc.SendVRRP(&ipc.Message{Tracker: &ipc.Tracker{ID: id, State: ipc.TrackerUp, Value: value, Cause: cause}})
				for _, subscriber := range t.fileSubscribers {
					subscriber(id, value)
				}
			})
		})
		if err != nil {
			o.Defect("cannot watch tracked files", "err", err)
			return
		}
		t.files = files
	}
	t.files.Inherit(o.Inherited.State.Files)
	t.files.Apply(o.Config.Files)
}

func (t *Service) announceBrokenScripts() {
	for n := range t.brokenScripts {
		t.proc.SendVRRP(&ipc.Message{Tracker: &t.brokenScripts[n]})
	}
}

// scriptChanged passes on a new result of a script or process tracker. The tracker's goroutine
// calls it.
func (t *Service) scriptChanged(id string, up bool, cause string) {
	t.proc.OnLoop(func() {
		state, outcome, code := ipc.TrackerUp, "succeeded", reasoncode.CheckPassed
		if !up {
			state, outcome, code = ipc.TrackerDown, "failed", reasoncode.CheckFailed
		}
		t.proc.SendVRRP(&ipc.Message{Tracker: &ipc.Tracker{ID: id, State: state, Cause: cause}})
		if text := fmt.Sprintf("%s %s (%s)", id, outcome, cause); text != t.recorded[id] {
			t.recorded[id] = text
			t.proc.Event(code, "", text)
		}
	})
}

// WithScripts returns a copy of the instances, with the script details added. Any goroutine may call it.
func (t *Service) WithScripts(instances []ipc.InstanceStatus) []ipc.InstanceStatus {
	instances = slices.Clone(instances)
	t.addScriptDetails(instances)
	return instances
}

// uniformResults has the values of ipc.Check.Runs.
var uniformResults = map[Runs]string{{}: ipc.TrackerUnknown, {Passed: true}: ipc.TrackerUp, {Failed: true}: ipc.TrackerDown}

// addScriptDetails adds what only this process knows to the checks of the instances. It replaces each
// list of checks, which the instances may share with a snapshot.
func (t *Service) addScriptDetails(instances []ipc.InstanceStatus) {
	states := t.scripts.Details()
	for i := range xslices.Refs(instances) {
		i.Checks = slices.Clone(i.Checks)
		for c := range xslices.Refs(i.Checks) {
			s, isScript := states[c.Tracker]
			if isScript {
				c.Runs = uniformResults[s.Runs]
			}
			if c.Runs == ipc.TrackerDown {
				c.Result = s.Result
			}
			c.PrimaryOnly, c.Output = s.PrimaryOnly, s.Output
			c.StopsDaemon = s.StopsDaemon
			c.GraceMS = t.Grace.graceLeft(c.Tracker).Milliseconds()
			if !s.Since.IsZero() {
				c.AgeMS = time.Since(s.Since).Milliseconds()
			}
		}
	}
}

// FileValues returns the value of each tracked file by its ID.
func (t *Service) FileValues() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for _, f := range t.FileStates() {
			if !yield(f.ID, f.Value) {
				return
			}
		}
	}
}

// SubscribeFiles has each new value of a tracked file passed to subscriber, on the loop.
func (t *Service) SubscribeFiles(subscriber func(id string, value int)) {
	t.fileSubscribers = append(t.fileSubscribers, subscriber)
}
