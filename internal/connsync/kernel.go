package connsync

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/connsync/relay"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

// kernel is implemented by relay.Relay, which documents the methods.
type kernel interface {
	Services(context.Context) (*lvs.Table, error)
	Check(context.Context, *lvs.Table) (lost bool, err error)
	Observe(context.Context) (relay.Observation, error)
	Sources(map[conntable.Server]conntable.Sample) (map[conntable.Server]netip.Addr, error)
	Feed([]conntable.Entry) error
	Flush(context.Context) error
	List(context.Context, *conntable.Services, func([]conntable.Entry)) error
	HoldBack(netif.HoldBack) error
	Close(ctx context.Context, keep bool) error
}

const (
	// checkPeriod is the pause between two checks of the kernel. It grows to checkShare times the
	// duration of reading a large table of services.
	checkPeriod = 5 * time.Second
	checkShare  = 100
	// firstRetry is the first pause while the kernel is not ready. It is also the least pause between
	// two checks.
	firstRetry = 100 * time.Millisecond
	// eventShare keeps the checks that follow events below this fraction of a core.
	eventShare = 10
	// firstRecheck is the first pause before a repair is verified.
	firstRecheck = 500 * time.Millisecond
)

// kernelState says how far the table and the kernel agree.
type kernelState struct {
	problem error // why entries do not pass between them
	// gaps counts the occasions on which entries were dropped, and filled those that a listing has
	// made up for.
	gaps, filled int
	// releases counts the losses of an address, and listed those that a listing has followed.
	releases, listed int
	refused          uint64    // the table's count as of refusedAt
	refusedAt        time.Time // when an entry last did not fit into the table
	unlistedAt       time.Time // when the kernel was last too large to fill a gap
	hasReadServices  bool
}

// isReady reports whether the table has ever had all of the kernel's connections.
func (k *kernelState) isReady() bool { return k.filled > 0 }

// isListed reports whether a listing has followed the last gap.
func (k *kernelState) isListed() bool { return k.isReady() && k.filled == k.gaps && k.problem == nil }

// isInSync reports whether the table has all of the kernel's connections now. The caller holds mu.
func (d *director) isInSync() bool { return d.isListed() && !d.isPartial() }

// reported takes the entries that the kernel has sent.
func (d *director) reported(entries []conntable.Entry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.table.Report(d.now(), entries)
	d.contributed(entries)
}

// contributed announces entries of the own kernel. The caller holds mu.
func (d *director) contributed(entries []conntable.Entry) {
	d.hasEntries = d.hasEntries || len(entries) > 0
	d.wakeSenders()
}

// feed gives the kernel the entries that a change of the table returns.
func (d *director) feed(change func() []conntable.Entry) {
	d.feedMu.Lock()
	defer d.feedMu.Unlock()
	d.mu.Lock()
	entries := change()
	if d.table.IsReplacing() {
		d.replacementDue.Ring()
	}
	d.mu.Unlock()
	if len(entries) == 0 {
		return
	}
	if err := d.kernel.Feed(entries); err != nil {
		d.mu.Lock()
		d.setProblem(err) // the entries are repeated when it has ended
		d.mu.Unlock()
		d.checkDue.Ring()
	}
}

// maintain keeps the kernel set up, and in line with the table.
func (d *director) maintain() {
	var retry time.Duration
	for {
		var took time.Duration
		var isPending bool
		var err error
		scanning := clock.ProcessorTime(func() {
			d.feed(func() []conntable.Entry { return d.table.Sweep(d.now()) })
			took, isPending, err = d.check()
		})
		wait := max(checkPeriod, checkShare*took)
		switch {
		case err != nil:
			retry = backoff.Next(retry, firstRetry, checkPeriod)
			wait = retry
		case isPending:
			retry = backoff.Next(retry, firstRecheck, wait)
			wait = retry
		default:
			retry = 0
		}
		pause := min(max(firstRetry, eventShare*(took+scanning)), wait)
		if !clock.Wait(d.ctx, pause) || !d.checkDue.Wait(d.ctx, wait-pause) {
			return
		}
	}
}

var errNoServices = errors.New("the kernel has no virtual service")

// check returns the cost of reading the services, whether a repair has yet to be verified, and the
// current problem.
func (d *director) check() (took time.Duration, isPending bool, err error) {
	d.mu.Lock()
	changes, added := d.changes, maps.Clone(d.added)
	d.mu.Unlock()
	services, took, err := d.readServices()
	lost := false
	if err == nil {
		lost, err = d.kernel.Check(d.ctx, services)
	}
	if err == nil {
		isPending, err = d.reconcile(changes, added)
	}
	if d.ctx.Err() != nil {
		return took, false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && (lost || d.problem != nil || d.gaps == 0) {
		if d.isReady() {
			d.log.Warn("keep_connections has missed connections, and reads them from the kernel again")
		}
		d.addGap()
	}
	d.setProblem(err)
	return took, isPending, err
}

// maxReadCost bounds the cost that is attributed to reading one service or real server, so that a
// stall of this process does not delay the next check.
const maxReadCost = 200 * time.Microsecond

// readServices returns the kernel's services that are ours.
func (d *director) readServices() (ours *lvs.Table, took time.Duration, err error) {
	began := time.Now()
	all, err := d.kernel.Services(d.ctx)
	if err != nil {
		return nil, 0, err
	}
	size := len(all.Entries)
	for n := range all.Entries {
		size += len(all.Entries[n].Dests)
	}
	took = min(time.Since(began), time.Duration(size)*maxReadCost)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setServices(all)
	if len(d.services.Entries) == 0 {
		return nil, took, errNoServices
	}
	d.hasReadServices = true
	return d.services, took, nil
}

func isStarting(problem error) bool {
	return errors.Is(problem, relay.ErrStarting) || errors.Is(problem, errNoServices)
}

// setProblem logs a new problem. The caller holds mu.
func (d *director) setProblem(err error) {
	isNew := err != nil && (d.problem == nil || d.problem.Error() != err.Error())
	if isNew && !isStarting(err) {
		d.log.Warn("keep_connections does not work, will retry", "err", err)
	}
	d.problem = err
}

// setServices takes the kernel's table of virtual services. The caller holds mu.
func (d *director) setServices(all *lvs.Table) {
	d.kernelServices = all
	d.index = conntable.NewServices(all, d.configured)
	d.table.SetServices(d.index)
	isForeign := func(e lvs.Entry) bool { return !d.index.IsConfigured(e.Key) }
	d.services = &lvs.Table{Entries: slices.DeleteFunc(slices.Clone(all.Entries), isForeign), Timeouts: all.Timeouts}
	d.holdBackDue.Ring()
}
