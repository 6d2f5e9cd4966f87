package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// overrides are the temporary priority overrides of all services. They are compared with every
// snapshot and resent if they differ, so they survive a restart of either process.
type overrides struct {
	mu       sync.Mutex
	bySource [override.Sources]host.OverrideFunc

	// sent has the instances that were last sent an override. It and pending belong to the loop.
	sent    map[string]bool
	pending pendingRequests[error] // Adjust messages that await their acknowledgement

	giveBack override.GiveBack // belongs to the loop
	began    time.Time         // the start of giveBack's clock
}

// overrideService keeps the overrides of the vrrp process in line with those of the services.
func (p *process) overrideService(clouds host.Mover) host.Service {
	const reason = "that service changes its overrides for a snapshot"
	return host.Service{
		Name: "priority overrides", HandOver: host.Rebuilt,
		Snapshot: func(snap *ipc.Snapshot) {
			p.syncOverrides(snap)
			p.giveBack(snap, clouds, time.Now())
		},
		After: []host.Predecessor{
			{Name: host.GraceStatesService, Reason: reason},
			{Name: host.PoolService, Reason: reason},
			{Name: host.LoadBalancingService, Reason: reason},
			{Name: host.PreemptionService, Reason: reason},
			{Name: host.SyncGroupService, Reason: reason},
			{Name: host.LANService, Reason: reason},
		},
		VRRPReady: func(_ uint64, isNew bool) {
			if isNew {
				p.overrides.pending.complete(errVRRPEnded, func(uint64) bool { return true })
			}
		},
		FromVRRP: func(m *ipc.Message, _ *os.File) {
			if m.Adjusted != nil {
				p.overrides.pending.complete(nil, func(id uint64) bool { return id <= m.Adjusted.Seq })
			}
		},
	}
}

func newOverrides() *overrides { return &overrides{sent: map[string]bool{}, began: time.Now()} }

func (o *overrides) set(from host.Source, want host.OverrideFunc) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.bySource[from] = want
}

// requests returns the override of each source for an instance.
func (o *overrides) requests(i *ipc.InstanceStatus) (out override.Requests) {
	o.mu.Lock()
	by := o.bySource
	o.mu.Unlock()
	for source, f := range by {
		if f != nil {
			out[source] = f(i)
		}
	}
	return out
}

// reportedOverride returns the override that the vrrp process has for an instance.
func reportedOverride(i *ipc.InstanceStatus) (out host.Override) {
	for _, t := range i.Terms {
		if t.IsOverride() {
			out.Amount, out.Cause, out.Spread = t.Amount, t.Cause, t.IsLevel()
			if t.Fault {
				out.Amount, out.Barred = 0, t.Cause
			}
		}
	}
	return out
}

// changes returns the overrides that differ from the snapshot. With force it also repeats those
// that were sent before, since the snapshot may be older.
func (o *overrides) changes(snap *ipc.Snapshot, force bool) (out []ipc.Adjustment) {
	for i := range xslices.Refs(snap.Instances) {
		requests := o.requests(i)
		want, reported := requests.Combine(), reportedOverride(i)
		none := want == (host.Override{})
		if want == reported && !(force && (o.sent[i.Name] || !none)) {
			continue
		}
		o.sent[i.Name] = !none
		if none {
			want.Cause = "the priority override has ended"
		}
		out = append(out, ipc.Adjustment{Instance: i.Name, Amount: want.Amount, Barred: want.Barred, Cause: want.Cause, Spread: want.Spread})
	}
	return out
}

// overridesPerMessage keeps a message far below ipc.MaxMessage, even with the longest causes.
const overridesPerMessage = 50

var (
	errVRRPBusy  = errors.New("the vrrp process is not reading its messages")
	errVRRPEnded = errors.New("the vrrp process has ended")
)

// adjust sends the changed overrides and a resignation to the vrrp process. done receives the
// result. It runs on the loop.
func (p *process) adjust(snap *ipc.Snapshot, resign host.Resignation, done chan<- error) {
	all, sent := p.overrides.changes(snap, true), true
	for ; sent && len(all) > overridesPerMessage; all = all[overridesPerMessage:] {
		sent = p.sendVRRP(&ipc.Message{Adjust: &ipc.Adjust{Of: all[:overridesPerMessage]}})
	}
	seq := p.overrides.pending.add(done)
	if !sent || !p.sendVRRP(&ipc.Message{Adjust: &ipc.Adjust{Seq: seq, Of: all, Leave: resign.Instances, Cause: resign.Cause}}) {
		p.overrides.pending.complete(errVRRPBusy, func(id uint64) bool { return id == seq })
	}
}

// Adjust implements host.Host. It starts again if the vrrp process ends meanwhile.
func (h hostAdapter) Adjust(ctx context.Context, from host.Source, want host.OverrideFunc, resign host.Resignation) error {
	for {
		snap, err := h.p.freshSnapshot(ctx)
		h.p.overrides.set(from, want)
		if err != nil {
			return err
		}
		outcome, err := await(ctx, h.p, func(done chan<- error) { h.p.adjust(&snap, resign, done) })
		if err != nil {
			return fmt.Errorf("the vrrp process of %s does not reply: %w", h.p.node(), err)
		}
		if !errors.Is(outcome, errVRRPEnded) {
			return outcome
		}
	}
}

// syncOverrides sends the overrides that the vrrp process lacks, and withdraws those that have
// ended.
func (p *process) syncOverrides(snap *ipc.Snapshot) {
	for all := range slices.Chunk(p.overrides.changes(snap, false), overridesPerMessage) {
		p.sendVRRP(&ipc.Message{Adjust: &ipc.Adjust{Of: all}})
	}
}

// giveBack hands over the instances that override.GiveBack names.
func (p *process) giveBack(snap *ipc.Snapshot, clouds host.Mover, now time.Time) {
	m := p.mesh()
	if m == nil {
		return
	}
	o := p.overrides
	var held []override.Held
	for i := range xslices.Refs(snap.Instances) {
		if i.IsMaster() {
			held = append(held, override.Held{Name: i.Name, For: now.Sub(i.Since), IsRouted: clouds.Moves(i.Name), Requests: o.requests(i)})
		}
	}
	hasBackup := func(name string) bool { return host.HasBackup(m.Alive(), snap.Named(name)) }
	if names, cause := o.giveBack.Step(now.Sub(o.began), held, hasBackup); len(names) > 0 {
		p.adjust(snap, host.Resignation{Instances: names, Cause: cause}, make(chan error, 1))
	}
}
