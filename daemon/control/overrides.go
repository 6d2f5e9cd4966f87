package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// overrides are the temporary priority overrides of all services. They are compared with every
// snapshot and resent if they differ, so they survive a restart of either process.
type overrides struct {
	mu       sync.Mutex
	bySource [host.Sources]host.OverrideFunc

	// sent has the instances that were last sent an override. It and pending belong to the loop.
	sent    map[string]bool
	pending pendingRequests[error] // Adjust messages that await their acknowledgement

	routed   routedAddresses // set before the process runs
	gaveBack time.Time       // when giveBack last handed addresses over; belongs to the loop
}

// routedAddresses are addresses that a provider has to move before their instance resigns.
type routedAddresses interface {
	Moves(instance string) bool
	Give(ctx context.Context, instances []string, to string) error
}

// overrideService keeps the overrides of the vrrp process in line with those of the services.
func (p *process) overrideService() host.Service {
	return host.Service{
		Name: "priority overrides", HandOver: host.Rebuilt, Snapshot: p.syncOverrides,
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

func newOverrides() *overrides { return &overrides{sent: map[string]bool{}} }

func (o *overrides) set(from host.Source, want host.OverrideFunc) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.bySource[from] = want
}

// of returns the effective override of an instance, which is that of the first source that has one.
func (o *overrides) of(i *ipc.InstanceStatus) (out host.Override) {
	o.mu.Lock()
	by := o.bySource
	o.mu.Unlock()
	for _, f := range by {
		if f != nil && out == (host.Override{}) {
			out = f(i)
		}
	}
	if raise := by[host.Successor]; raise != nil && out.Barred == "" {
		return cmp.Or(raise(i), out) // the provider sends the clients here, even to a last resort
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
		want, reported := o.of(i), reportedOverride(i)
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
	requested := resign.Instances
	// Cloud addresses are handed over below, once their provider has moved them.
	if from == host.Trial {
		resign.Instances = slices.DeleteFunc(slices.Clone(requested), h.p.overrides.routed.Moves)
	}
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
		switch {
		case errors.Is(outcome, errVRRPEnded):
		case outcome == nil && from == host.Trial:
			return h.p.overrides.routed.Give(ctx, requested, "")
		default:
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
	p.giveBack(snap, time.Now())
}

// giveBackInterval is how often a holder of last resort checks whether another node can take over.
const giveBackInterval = 10 * time.Second

// giveBack hands over the instances that this node holds only as a last resort, as soon as another
// node can take them. With nopreempt that node would never take them by itself.
func (p *process) giveBack(snap *ipc.Snapshot, now time.Time) {
	m := p.mesh()
	if m == nil || now.Sub(p.overrides.gaveBack) < giveBackInterval {
		return
	}
	var resign host.Resignation
	for i := range xslices.Refs(snap.Instances) {
		if !i.IsMaster() || !mayGiveBack(i, p.cfg.NewErrors.Instances, now) || p.overrides.routed.Moves(i.Name) { // a cloud address must be moved by its provider first
			continue
		}
		if want := p.overrides.of(i); want.Leaves() && host.HasBackup(m.Alive(), i) {
			resign.Instances, resign.Cause = append(resign.Instances, i.Name), want.Cause
		}
	}
	if len(resign.Instances) > 0 {
		p.overrides.gaveBack = now
		p.adjust(snap, resign, make(chan error, 1)) // if this fails, a later snapshot tries again
	}
}

// mayGiveBack reports whether a last resort has held an instance for long enough. An unfit instance does
// not wait, because its service may be down without a check that notices.
func mayGiveBack(i *ipc.InstanceStatus, unfit []string, now time.Time) bool {
	return now.Sub(i.Since) >= giveBackInterval || slices.Contains(unfit, i.Name)
}
