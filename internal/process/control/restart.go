package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// restarting tracks the request of `keepmesh restart`.
type restarting struct {
	plans   pendingRequests[*ipc.RestartPlan] // belongs to the loop
	pending atomic.Bool                       // a restart has been requested, and has not failed
	problem atomic.Pointer[string]            // of the last restart; nil if there was none

	// The following belong to the loop. From the request to the guardian until the restart fails,
	// the configuration must not change.
	begun   bool
	resume  func()
	reloads []uint64 // the IDs of the requests that wait
}

const (
	// defaultRestartWait is how long a restart waits for scripts and pushes, unless the request says.
	defaultRestartWait = 2 * time.Minute
	// restartTrialTimeout exceeds the guardian's own limit for the trial.
	restartTrialTimeout = 90 * time.Second
	longLeaseTimeout    = 2 * time.Second
	restartPoll         = 20 * time.Millisecond
)

func (p *process) restartRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/restart", p.serveRestart)
	mux.HandleFunc("GET /v1/restart", func(w http.ResponseWriter, _ *http.Request) {
		state := client.RestartState{Pending: p.restarting.pending.Load(), Version: p.version}
		if problem := p.restarting.problem.Load(); problem != nil {
			state.Problem = *problem
		}
		host.Reply(w, state)
	})
}

// serveRestart replies before the restart begins, because this process will not see its end.
func (p *process) serveRestart(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	wait := q.Duration("wait")
	if q.Refused(w) {
		return
	}
	if wait == 0 {
		wait = defaultRestartWait
	}
	if p.restarting.pending.Swap(true) {
		host.Refuse(w, http.StatusConflict, errors.New("another restart is in progress"))
		return
	}
	plan, resume, err := p.planRestart(r.Context(), wait)
	if err != nil {
		p.restarting.pending.Store(false)
		host.Refuse(w, http.StatusConflict, fmt.Errorf("not restarted, because %w", err))
		return
	}
	p.restarting.problem.Store(nil)
	text := fmt.Sprintf("restarting from version %s to %s", p.version, plan.Version)
	if plan.Orderly != "" {
		text += " with a stop and a start, because " + plan.Orderly
	}
	p.event(reasoncode.Restarting, "", text)
	host.Reply(w, client.Restart{Program: plan.Program, From: p.version, To: plan.Version, Seamless: plan.Orderly == "", Reason: plan.Orderly})
	_ = http.NewResponseController(w).Flush() // if the caller has gone, the restart happens anyway
	p.jobs <- func() {
		p.restarting.begun, p.restarting.resume = true, resume
		p.sendGuardian(&ipc.Message{Restart: &ipc.Restart{ID: plan.ID}})
	}
}

// planRestart does everything that can fail before a restart, and changes nothing. If another
// operation overtakes the trial, the restart follows it. The services are then paused until resume is called.
func (p *process) planRestart(ctx context.Context, wait time.Duration) (plan *ipc.RestartPlan, resume func(), err error) {
	idle, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		if err := p.awaitIdle(idle, wait); err != nil {
			return nil, nil, err
		}
		reloads := p.reloads.Load()
		if plan, err = p.tryNewBinary(ctx); err != nil {
			return nil, nil, err
		}
		resume, paused := p.pauseServices()
		if paused && p.busy() == "" && p.reloads.Load() == reloads {
			return plan, resume, nil
		}
		resume()
		if !clock.Wait(idle, restartPoll) {
			return nil, nil, fmt.Errorf("other operations are still overtaking it after %s; try again", wait)
		}
	}
}

// tryNewBinary has the guardian run the trial, and obtains the leases for a seamless restart.
func (p *process) tryNewBinary(ctx context.Context) (*ipc.RestartPlan, error) {
	ctx, cancel := context.WithTimeout(ctx, restartTrialTimeout)
	defer cancel()
	snap, err := p.freshSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	trial := &ipc.RestartTrial{Held: masters(&snap, func(*ipc.InstanceStatus) bool { return true })}
	plan, err := await(ctx, p, func(result chan<- *ipc.RestartPlan) {
		trial.ID = p.restarting.plans.add(result)
		p.sendGuardian(&ipc.Message{RestartTrial: trial})
	})
	switch {
	case err != nil:
		return nil, errors.New("the trial of the new binary timed out; see the log")
	case plan.Err != "":
		return nil, errors.New(plan.Err)
	case plan.Orderly != "":
		return plan, nil
	}
	return plan, p.obtainLongLeases(ctx)
}

// awaitIdle waits until no service is busy. wait is ctx's timeout.
func (p *process) awaitIdle(ctx context.Context, wait time.Duration) error {
	busy := p.busy()
	for busy != "" && clock.Wait(ctx, restartPoll) {
		busy = p.busy()
	}
	for s := range xslices.Refs(p.services) {
		if busy == "" && s.AwaitIdle != nil {
			busy = s.AwaitIdle(ctx)
		}
	}
	if busy != "" {
		return fmt.Errorf("%s after %s; end it, or wait longer with --wait", busy, wait)
	}
	return nil
}

// busy describes an operation that a restart must not cut in half, or returns "".
func (p *process) busy() string {
	for s := range xslices.Refs(p.services) {
		if s.Busy == nil {
			continue
		}
		if operation := s.Busy(); operation != "" {
			return operation
		}
	}
	return ""
}

// pauseServices reports whether all services could be paused. resume continues those that could.
func (p *process) pauseServices() (resume func(), all bool) {
	var paused []func()
	all = true
	for s := range xslices.Refs(p.services) {
		if s.Pause == nil {
			continue
		}
		if resume, ok := s.Pause(); ok {
			paused = append(paused, resume)
		} else {
			all = false
		}
	}
	return func() {
		for _, resume := range paused {
			resume()
		}
	}, all
}

// obtainLongLeases has the voters extend all leases of this node so that they outlast a restart.
func (p *process) obtainLongLeases(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, longLeaseTimeout)
	defer cancel()
	isShort := func(i *ipc.InstanceStatus) bool {
		return i.LeaseMS > 0 && time.Duration(i.LeaseMS)*time.Millisecond < lease.MaxDuration*4/5
	}
	var short []string
	for {
		snap, err := p.freshSnapshot(ctx, short[:min(len(short), 1)]...) // one request covers all leases
		if err == nil {
			if short = masters(&snap, isShort); len(short) == 0 {
				return nil
			}
		}
		select {
		case <-time.After(restartPoll):
		case <-ctx.Done():
			if len(short) == 0 {
				return err
			}
			return fmt.Errorf("no majority of the voters has extended the lease of %s; see `keepmesh status`", strings.Join(short, ", "))
		}
	}
}

// masters returns the names of the instances that are MASTER and match.
func masters(snap *ipc.Snapshot, match func(*ipc.InstanceStatus) bool) (names []string) {
	for i := range xslices.Refs(snap.Instances) {
		if i.IsMaster() && match(i) {
			names = append(names, i.Name)
		}
	}
	return names
}

// restartFailed records a problem for the command that waits for the restart, and continues the
// operations that have waited for it. Only the loop may call it.
func (p *process) restartFailed(problem string) {
	r := &p.restarting
	if r.begun {
		r.begun = false
		r.resume()
		for _, id := range r.reloads {
			p.requestReload(id)
		}
		r.reloads = nil
	}
	r.problem.Store(&problem)
	r.pending.Store(false)
}
