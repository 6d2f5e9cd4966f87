package control

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/handover"
)

// This file passes the state of the services to the next control process in `keepmesh restart`.
// restart.go has the request that begins it.

// bequest is what a control process leaves to its successor.
type bequest struct {
	handover.Control
	files handover.Files
}

// inherit takes one file of the previous control process. They arrive before the first
// configuration.
func (p *process) inherit(name string, file *os.File) {
	if p.inherited.files == nil {
		p.inherited.files = handover.Files{}
	}
	p.inherited.files[name] = file
	if name != handover.StateFile {
		return
	}
	if err := p.inherited.files.State(&p.inherited.Control); err != nil {
		p.inherited.Control = handover.Control{}
		p.restartFailed("the results of the checks were lost: " + err.Error())
	}
}

// settleTimeout is how long a handover waits for the kernel's IPVS table and for a move, and then for
// scripts to start.
const settleTimeout = 2 * time.Second

// beginHandOver lets the loop run until nothing is pending, and then ends it with handOver.
func (p *process) beginHandOver() {
	ctx, cancel := context.WithTimeout(p.ctx, settleTimeout)
	defer cancel()
	if b := p.lvs(); b != nil {
		select {
		case <-b.Settle():
		case <-ctx.Done():
		}
	}
	for p.busyService() != "" && clock.Wait(ctx, time.Millisecond) { // a move has begun since the trial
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
	left := &bequest{files: handover.Files{}}
	var errs []error
	for _, s := range slices.Backward(p.services) {
		errs = append(errs, s.handOver(left))
	}
	left.Resolved = p.resolved()
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	_ = p.exec.Close(ctx) // checks; the successor starts its own
	p.eventLog.Close()
	if err := errors.Join(append(errs, left.files.SetState(&left.Control))...); err != nil {
		return err
	}
	return left.files.Send(p.guardian)
}

// resolved returns what has been read from the host for the active configuration.
func (p *process) resolved() handover.Resolved {
	return handover.Resolved{
		Facts: p.facts.Record(), HTTPTLS: p.httpTLSFiles.Record(), Mesh: p.cluster.Credentials(), Reload: len(p.restarting.reloads) > 0,
	}
}

// stateless is the handOver of a service that keeps nothing between requests.
func stateless(*bequest) error { return nil }

// rebuilt is the handOver of a service whose successor derives its state from the configuration,
// the vrrp process, the other members or the disk, as it does after a crash.
func rebuilt(*bequest) error { return nil }

// inResolved is the handOver of a service whose only lasting state is a part of process.resolved.
func inResolved(*bequest) error { return nil }

// ends is the handOver of a service that is rebuilt, but has to end first. It may block on a disk or
// the network.
func (p *process) ends(name string, end func()) func(*bequest) error {
	return func(*bequest) error {
		p.inBackground(name, end)()
		return nil
	}
}

func (p *process) handOverNotify(left *bequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	p.notifier.AwaitStarts(ctx)
	return p.notifier.HandOver(&left.Control, left.files)
}

func (p *process) handOverTrackers(left *bequest) error {
	left.Scripts = p.scripts.Save()
	if p.procs != nil {
		left.Processes = p.procs.Save()
	}
	if p.files != nil {
		left.Files = p.files.Save()
	}
	p.closeTrackers()
	return nil
}

func (p *process) handOverLVS(left *bequest) error {
	if b := p.lvs(); b != nil {
		left.Balancer = b.HandOver()
	}
	return nil
}

func (p *process) handOverPools(left *bequest) error {
	left.Pools = p.spreader.HandOver()
	return nil
}

func (p *process) inheritPools(*offer) {
	if p.inherited.Pools != nil {
		p.spreader.Inherit(p.inherited.Pools)
	}
}
