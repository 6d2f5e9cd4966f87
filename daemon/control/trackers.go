package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/track"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func (p *process) prepareScripts(o *offer) error {
	for _, s := range o.cfg.Scripts {
		check := track.ScriptConfig{
			ID: s.ID, Interval: s.Interval, Timeout: s.Timeout, Rise: s.Rise, Fall: s.Fall, InitFail: s.InitFail, PrimaryOnly: s.PrimaryOnly,
		}
		if s.Check.URL != "" {
			check.URL = endpointConfig(&s.Check)
			o.scripts = append(o.scripts, check)
			continue
		}
		c, err := o.resolve(&s.Command, p.log)
		if err != nil {
			o.defect(p.log, "a check cannot run and counts as failed", "check", s.Name, "err", err)
			o.brokenScripts = append(o.brokenScripts, ipc.Tracker{ID: s.ID, State: "down", Cause: err.Error()})
			continue
		}
		check.Command = *c
		o.scripts = append(o.scripts, check)
	}
	return nil
}

func endpointConfig(c *config.URLCheck) *probe.EndpointConfig {
	out := &probe.EndpointConfig{URL: c.URL, Host: c.Host, CAFile: c.CAFile, Insecure: c.Insecure}
	for _, r := range c.Status {
		out.Status = append(out.Status, probe.StatusRange(r))
	}
	return out
}

func (p *process) applyTrackers(o *offer) {
	p.scripts.Inherit(o.scripts, p.inherited.Scripts)
	p.scripts.Apply(o.scripts)
	p.applyProcessesAndFiles(o)
	p.brokenScripts = o.brokenScripts
	p.announceBrokenScripts()
}

// announceTrackers sends the state of every tracker to the vrrp process.
func (p *process) announceTrackers() {
	p.scripts.Announce()
	p.announceBrokenScripts()
	p.announceLocalFailures()
	if p.files != nil {
		p.files.Announce()
	}
	if p.procs != nil {
		p.procs.Announce()
	}
}

func (p *process) closeTrackers() {
	p.scripts.Close()
	if p.files != nil {
		p.files.Close()
	}
	if p.procs != nil {
		p.procs.Close()
	}
}

func (p *process) applyProcessesAndFiles(o *offer) {
	if p.procs == nil && len(o.cfg.Processes) > 0 {
		p.procs = track.NewProcesses(0, p.log, p.scriptChanged)
	}
	if p.procs != nil {
		p.procs.Enlarge(o.cfg.ProcessBuffer)
		p.procs.Inherit(p.inherited.Processes)
		p.procs.Apply(o.cfg.Processes)
	}
	if p.files == nil {
		if len(o.cfg.Files) == 0 {
			return
		}
		files, err := track.NewFiles(p.log, func(id string, value int, cause string) {
			p.jobs <- func() {
				p.sendVRRP(&ipc.Message{Tracker: &ipc.Tracker{ID: id, State: "up", Value: value, Cause: cause}})
				if p.lvs() != nil {
					p.lvs().Tracker(id, value)
				}
			}
		})
		if err != nil {
			o.defect(p.log, "cannot watch tracked files", "err", err)
			return
		}
		p.files = files
	}
	p.files.Inherit(p.inherited.Files)
	p.files.Apply(o.cfg.Files)
}

func (p *process) announceBrokenScripts() {
	for n := range p.brokenScripts {
		p.sendVRRP(&ipc.Message{Tracker: &p.brokenScripts[n]})
	}
}

// scriptChanged passes on a new result of a script or process tracker. The tracker's goroutine
// calls it.
func (p *process) scriptChanged(id string, up bool, cause string) {
	p.jobs <- func() {
		state, outcome, code := "up", "succeeded", reasoncode.CheckPassed
		if !up {
			state, outcome, code = "down", "failed", reasoncode.CheckFailed
		}
		p.sendVRRP(&ipc.Message{Tracker: &ipc.Tracker{ID: id, State: state, Cause: cause}})
		p.event(code, "", fmt.Sprintf("%s %s (%s)", id, outcome, cause))
	}
}

// withScripts returns a copy of the instances, with the script details that only this process knows
// added to their checks.
func (p *process) withScripts(instances []ipc.InstanceStatus) []ipc.InstanceStatus {
	states := p.scripts.Details()
	instances = slices.Clone(instances)
	for i := range xslices.Refs(instances) {
		i.Checks = slices.Clone(i.Checks)
		for c := range xslices.Refs(i.Checks) {
			s := states[c.Tracker]
			c.PrimaryOnly, c.Output = s.PrimaryOnly, s.Output
			if !s.Since.IsZero() {
				c.AgeMS = time.Since(s.Since).Milliseconds()
			}
		}
	}
	return instances
}
