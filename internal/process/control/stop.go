package control

import (
	"errors"
	"time"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/realtime"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// drainVRRP handles the messages of the vrrp process, including its STOP transitions, until it has
// ended or timed out. It then reports STOP for every object that is still missing one.
func (p *process) drainVRRP(fromVRRP <-chan received) {
	if p.parsed == nil {
		return // there is no configuration, so there is nobody to notify
	}
	p.each(func(s *host.Service) func() { return s.Stopping })
	defer p.reportMissingStops() // also when the vrrp process does not stop in time
	limit := time.After(p.cfg.StopTime)
	for !p.vrrpEnded {
		select {
		case r := <-fromVRRP:
			p.vrrpEnded = r.err != nil
			if !p.vrrpEnded {
				p.receivedFromVRRP(r)
			}
		case job := <-p.jobs:
			job()
		case <-limit:
			return
		}
	}
}

// stop stops all services. The STOP scripts and mails have already been started by drainVRRP.
func (p *process) stop() error {
	realtime.SetTimerSlack(preciseSlack) // the guardian is waiting
	defer p.eventLog.Close()
	p.cancel()
	p.stopServices()
	return nil
}

// stopForRestart is stop for a restart that is not seamless. The next process gets only what this
// one has read from the host.
func (p *process) stopForRestart() error {
	err := p.stop()
	files := restart.Files{}
	if err := files.SetState(&restart.Control{Resolved: p.resolved()}); err != nil {
		return err
	}
	return errors.Join(err, files.Send(p.guardian))
}

// stopWithoutGuardian is stop after the guardian has died. During a restart, a plain SIGTERM can
// kill it before its new program handles signals, so this process completes that stop.
func (p *process) stopWithoutGuardian() error {
	err := p.stop()
	if !p.restarting.begun {
		return err
	}
	p.runShutdownScript()
	for _, file := range p.cfg.PIDFiles {
		if file != "" {
			_ = fsguard.Run(file, func() error { return safepath.Remove(file) }) // it may not exist
		}
	}
	return err
}

func (p *process) runShutdownScript() {
	s := p.cfg.Shutdown
	if s == nil {
		return
	}
	cmd, err := p.cfg.Resolve(&s.Command, nil, p.log)
	if err != nil {
		p.log.Error("the shutdown_script cannot run", "err", err)
		return
	}
	p.log.Info("running the shutdown_script", "script", cmd.Line)
	run := p.exec.Start(*cmd, nil, s.Timeout, nil)
	<-run.Ended()
	if result := run.Result(); !result.OK() {
		p.log.Warn("the shutdown_script failed", "script", cmd.Line, "result", result.String())
	}
}

// stopMargin is the time that a stop gets in addition to that for the vrrp process and the scripts.
const stopMargin = 10 * time.Second

// limitStop makes sure that the process ends. The guardian kills a process that is too slow, but
// the guardian may be gone. limitStop runs outside the loop, which may be blocked.
func (p *process) limitStop() {
	if err := realtime.KillAfter(2*time.Duration(p.stopTime.Load()) + stopMargin); err != nil {
		p.log.Warn("cannot set a timeout for the stop", "err", err)
	}
}

// backgroundStopTimeout bounds each step of a stop that may block on a disk.
const backgroundStopTimeout = 3 * time.Second

// inBackground starts a step of the stop that may block on a disk. wait returns when the step has
// finished, or backgroundStopTimeout after its start.
func (p *process) inBackground(step string, run func()) (wait func()) {
	done, deadline := make(chan struct{}), time.Now().Add(backgroundStopTimeout)
	go func() {
		defer close(done)
		run()
	}()
	return func() {
		if !fsguard.Wait(done, time.Until(deadline)) {
			p.log.Warn("a step of the stop timed out, continuing; check for a hung file system", "step", step)
		}
	}
}
