package guardian

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
)

// This file is the old guardian's part in `keepmesh restart`; resume.go is the new one's. See
// package restart.

// restartPlan is a restart that has been tried, and waits for the control process to confirm it.
type restartPlan struct {
	id    uint64
	state *restart.Daemon
	trialResult
	err error // why the trial has failed
	// The plan is void once one of these changes.
	gen, vrrpLife, controlLife int
}

// errStopAndStart ends the loop for a restart that is not seamless.
var errStopAndStart = errors.New("restarting with a stop and a start")

// beginTrial runs the trial in the background. Its plan arrives on g.tried.
func (g *Guardian) beginTrial(request *ipc.RestartTrial) {
	plan := &restartPlan{id: request.ID, gen: g.gen, vrrpLife: g.vrrp.life, controlLife: g.control.life}
	plan.state = g.opt.Describe(g.version)
	plan.state.Program = g.opt.Origin.Program
	orderly := Unbridgeable(&g.version.VRRP, request.Held)
	version, origin, told := *g.version, g.opt.Origin, g.told
	go func() {
		plan.trialResult, plan.err = origin.trial(plan.state)
		plan.orderly = cmp.Or(plan.orderly, orderly)
		if plan.isOlder {
			if err := g.opt.Unedited(&version); err != nil {
				plan.err = fmt.Errorf("version %s is older and would read the files again, but %w", plan.version, err)
			}
		}
		select {
		case g.tried <- plan:
		case <-told:
		}
	}()
}

// trialEnded reports the result of a trial to the control process.
func (g *Guardian) trialEnded(plan *restartPlan) {
	reply := &ipc.RestartPlan{ID: plan.id, Program: g.opt.Origin.Program, Version: plan.version, Orderly: plan.orderly}
	g.restartPlan = plan
	if plan.err != nil {
		g.log.Error("restart refused", "err", plan.err)
		g.restartPlan, reply.Err = nil, plan.err.Error()
	}
	g.control.send(&ipc.Message{RestartPlan: reply}, nil)
}

// restart carries out a plan. It returns errStopAndStart when the daemon has stopped for it, and nil
// if nothing has changed, because the restart has failed or a stop signal has overtaken it.
func (g *Guardian) restart(id uint64) error {
	plan := g.restartPlan
	err := g.stillValid(plan, id)
	if err == nil && g.outcome != nil && g.outcome.Err != "" {
		plan.state.Refused = &ipc.ConfigError{Text: g.outcome.Err, File: g.outcome.ErrFile}
	}
	switch {
	case err != nil:
	case plan.orderly != "":
		g.log.Info("Restarting with a stop and a start", "program", g.opt.Origin.Program, "version", plan.version, "reason", plan.orderly)
		g.startsAgain = true
		g.stop()
		return errStopAndStart
	default:
		g.log.Info("Restarting", "program", g.opt.Origin.Program, "version", plan.version)
		err = g.execWith(plan.state)
	}
	g.restartPlan = nil
	if !errors.Is(err, errTold) {
		g.log.Error("restart failed, the daemon continues", "err", err)
	}
	g.control.send(&ipc.Message{RestartFailed: &ipc.RestartFailed{Err: "not restarted, because " + err.Error()}}, nil)
	return nil
}

// stillValid checks that nothing has changed since the trial.
func (g *Guardian) stillValid(plan *restartPlan, id uint64) error {
	switch {
	case plan == nil || plan.id != id || plan.gen != g.gen:
		return errors.New("the configuration was reloaded during the trial; try again")
	case plan.vrrpLife != g.vrrp.life || plan.controlLife != g.control.life || !g.vrrp.ready || !g.control.ready:
		return errors.New("a process of the daemon has died since the trial; see the log")
	}
	return plan.binaryUnchanged()
}

// binaryUnchanged checks that the installed binary is the one that has passed the trial.
func (plan *restartPlan) binaryUnchanged() error {
	now, err := os.Stat(plan.state.Program)
	if err != nil || !os.SameFile(now, plan.file) || !now.ModTime().Equal(plan.file.ModTime()) || now.Size() != plan.file.Size() {
		return fmt.Errorf("%s has changed since its trial; try again", plan.state.Program)
	}
	return nil
}

// startAfterStop executes the new binary when the daemon has stopped for a restart. If that fails,
// the running binary starts again. It returns nil if a stop signal has overtaken the restart.
func (g *Guardian) startAfterStop() error {
	plan, origin := g.restartPlan, g.opt.Origin
	state := plan.state
	state.Stopped, state.Resolved = true, g.control.resolved.Load()
	err := plan.binaryUnchanged()
	switch {
	case err != nil:
	case plan.isOlder:
		err = origin.exec(origin.Program, nil, g.opt.Signals)
	default:
		err = origin.exec(origin.Program, state, g.opt.Signals)
	}
	if !errors.Is(err, errTold) {
		g.log.Error("cannot start the new binary, starting the previous one again", "err", err)
		state.Problem = "stopped and started with the previous binary, because " + err.Error()
		err = origin.exec(g.opt.Program, state, g.opt.Signals)
	}
	if errors.Is(err, errTold) {
		return nil
	}
	return err
}

// execWith replaces this process, and leaves the children running for the next guardian. It returns
// only if that fails.
func (g *Guardian) execWith(state *restart.Daemon) error {
	var inherited []int
	defer func() {
		for _, fd := range inherited {
			unix.Close(fd)
		}
	}()
	var errs []error
	pass := func(fd int) int {
		dup, err := unix.Dup(fd) // without close-on-exec
		if errs = append(errs, err); err == nil {
			inherited = append(inherited, dup)
		}
		return dup
	}
	state.VRRP = restart.Child{PID: g.vrrp.pid(), Socket: pass(g.vrrp.control.FD())}
	state.Control = restart.Child{PID: g.control.pid(), Socket: pass(g.control.control.FD())}
	state.Events = [2]int{pass(ipc.Descriptor(g.vrrp.events)), pass(ipc.Descriptor(g.control.events))}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("duplicating a descriptor: %w", err)
	}
	return g.opt.Origin.exec(g.opt.Origin.Program, state, g.opt.Signals)
}
