package control

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// This file passes the state of the services to the next control process in `keepmesh restart`.
// restart.go has the request that begins it.

// inherit takes one file of the previous control process. They arrive before the first
// configuration.
func (p *process) inherit(name string, file *os.File) {
	if p.inherited.Files == nil {
		p.inherited.Files = restart.Files{}
	}
	p.inherited.Files[name] = file
	if name != restart.StateFile {
		return
	}
	if err := p.inherited.Files.State(&p.inherited.State); err != nil {
		p.inherited.State = restart.Control{}
		p.restartFailed("the results of the checks were lost: " + err.Error())
	}
}

// beginHandOver lets the loop run until nothing is pending, and then ends it with handOver.
func (p *process) beginHandOver() {
	ctx, cancel := context.WithTimeout(p.ctx, host.SettleTimeout)
	defer cancel()
	for s := range xslices.Refs(p.services) {
		if s.Settle != nil {
			s.Settle(ctx)
		}
	}
	for p.busy() != "" && clock.Wait(ctx, time.Millisecond) { // an operation has begun since the trial
	}
	// No script can be demoted until the next control process runs, so the leases must last.
	if err := p.obtainLongLeases(p.ctx); err != nil {
		p.log.Warn("restarting without the long lease", "err", err)
	}
	close(p.handingOver)
}

// handOver ends the services without changing anything outside the process, and sends their state
// to the guardian.
func (p *process) handOver() error {
	p.onStopRequest()
	p.cancel()
	go func() {
		for range p.jobs { // the services may still be posting, but nothing must change any more
		}
	}()
	left := &host.Bequest{Files: restart.Files{}}
	var errs []error
	for _, s := range slices.Backward(p.services) {
		errs = append(errs, s.HandOver(left))
	}
	left.State.Resolved = p.resolved()
	ctx, cancel := context.WithTimeout(context.Background(), host.FlushTimeout)
	defer cancel()
	_ = p.exec.Close(ctx) // checks; the successor starts its own
	p.eventLog.Close()
	if err := errors.Join(append(errs, left.Files.SetState(&left.State))...); err != nil {
		return err
	}
	return left.Files.Send(p.guardian)
}

// resolved returns what has been read from the host for the active configuration.
func (p *process) resolved() restart.Resolved {
	resolved := restart.Resolved{Facts: p.facts.Record(), Reload: len(p.restarting.reloads) > 0}
	for s := range xslices.Refs(p.services) {
		if s.Resolved != nil {
			s.Resolved(&resolved)
		}
	}
	return resolved
}

// ends is the HandOver of a service that is rebuilt, but has to end first. It may block on a disk or
// the network.
func (p *process) ends(name string, end func()) func(*host.Bequest) error {
	return func(*host.Bequest) error {
		p.inBackground(name, end)()
		return nil
	}
}
