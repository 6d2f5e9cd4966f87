package connsync

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/connsync/relay"
	"github.com/keepmesh/keepmesh/daemon/core/conntable"
	"github.com/keepmesh/keepmesh/internal/backoff"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

// kernel is implemented by relay.Relay, which documents the methods.
type kernel interface {
	Services(context.Context) (*lvs.Table, error)
	Check(context.Context, lvs.Family) (lost bool, err error)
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
	// firstRetry is the first pause while the kernel is not ready. It also gives the balancer time to
	// apply a new configuration.
	firstRetry = 100 * time.Millisecond

	// fullListingTime and lastListingTime bound the listings after a gap and after a release. The
	// second is useless once the new holder has stopped holding packets back.
	fullListingTime = 5 * time.Minute
	lastListingTime = holdBackTime
	// listingShare keeps repeated listings below this fraction of a core.
	listingShare = 10
)

// kernelState says how far the table and the kernel agree.
type kernelState struct {
	problem error // why entries do not pass between them
	// gaps counts the occasions on which entries were dropped, and filled those that a listing has
	// made up for.
	gaps, filled int
	// releases counts the losses of an address, and listed those that a listing has followed.
	releases, listed int
	refusedAt        time.Time // when an entry last did not fit into the table
}

// isReady reports whether the table has ever had all of the kernel's connections.
func (k *kernelState) isReady() bool { return k.filled > 0 }

// isInSync reports whether it has them now.
func (k *kernelState) isInSync() bool { return k.isReady() && k.filled == k.gaps && k.problem == nil }

// reported takes the entries that the kernel has sent.
func (d *director) reported(entries []conntable.Entry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.table.Report(d.now(), entries)
	d.hasEntries = true
	d.wakeSenders()
}

// feed gives the kernel the entries that a change of the table returns.
func (d *director) feed(change func() []conntable.Entry) {
	d.feedMu.Lock()
	defer d.feedMu.Unlock()
	d.mu.Lock()
	entries := change()
	d.mu.Unlock()
	if len(entries) == 0 {
		return
	}
	if err := d.kernel.Feed(entries); err != nil {
		d.mu.Lock()
		d.setProblem(err) // the entries are repeated when it has ended
		d.mu.Unlock()
		d.reconfigured.Ring()
	}
}

// maintain keeps the kernel set up, and follows its services.
func (d *director) maintain() {
	var retry time.Duration
	var refused uint64
	for {
		took, err := d.check()
		if d.ctx.Err() != nil {
			return
		}
		d.feed(func() []conntable.Entry {
			if d.table.Refused() > refused {
				refused, d.refusedAt = d.table.Refused(), time.Now()
			}
			return d.table.Sweep(d.now())
		})
		wait := max(checkPeriod, checkShare*took)
		if err == nil {
			retry = 0
		} else {
			retry = backoff.Next(retry, firstRetry, checkPeriod)
			wait = retry
		}
		if !d.reconfigured.Wait(d.ctx, wait-firstRetry) || !clock.Wait(d.ctx, firstRetry) {
			return
		}
	}
}

var errNoServices = errors.New("the kernel has no virtual service")

// check returns how long it took to read the services, and the current problem.
func (d *director) check() (took time.Duration, err error) {
	began := time.Now()
	services, err := d.kernel.Services(d.ctx)
	took = time.Since(began)
	if err == nil && len(services.Entries) == 0 {
		err = errNoServices
	}
	lost := false
	if err == nil {
		d.setServices(services)
		lost, err = d.kernel.Check(d.ctx, anyFamily(services))
	}
	if d.ctx.Err() != nil {
		return took, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && (lost || d.problem != nil || d.gaps == 0) {
		if d.isReady() {
			d.log.Warn("keep_connections has missed connections, and reads them from the kernel again")
		}
		d.gaps++
		d.listingDue.Ring()
	}
	d.setProblem(err)
	return took, err
}

// anyFamily prefers IPv4, whose loopback address every host has.
func anyFamily(services *lvs.Table) lvs.Family {
	if slices.ContainsFunc(services.Entries, func(e lvs.Entry) bool { return e.Family == lvs.IPv4 }) {
		return lvs.IPv4
	}
	return lvs.IPv6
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

// setServices repeats the copies for real servers that have joined the kernel's table. The kernel
// attaches an entry to its server only when it receives the entry, and may have flushed the old ones.
func (d *director) setServices(services *lvs.Table) {
	index := conntable.NewServices(services)
	d.feed(func() []conntable.Entry {
		added := index.AddedSince(d.index)
		d.services, d.index = services, index
		if len(added) == 0 || !d.isReady() { // the first listing repeats all
			return nil
		}
		return d.table.Received(d.now(), func(real netip.Addr) bool { return added[real] })
	})
	d.holdBackDue.Ring()
}

// list reads the kernel's connections after a gap, and after the loss of an address. The kernel never
// reports an unfinished handshake, although the client may regard it as a connection.
func (d *director) list() {
	var notBefore time.Time
	for wait := time.Hour; d.listingDue.Wait(d.ctx, wait); {
		d.mu.Lock()
		gaps, releases := d.gaps, d.releases
		hasGap, hasRelease := d.filled < gaps, d.listed < releases
		d.mu.Unlock()
		if hasRelease {
			if err := d.listOnce(lastListingTime); err != nil {
				d.log.Debug("cannot copy the unfinished handshakes", "err", err)
			}
			d.mu.Lock()
			d.listed = releases
			d.mu.Unlock()
		}
		wait = time.Hour
		if hasGap && time.Now().After(notBefore) {
			began := time.Now()
			d.fillGaps(gaps)
			notBefore = time.Now().Add(listingShare * time.Since(began))
		} else if hasGap {
			wait = time.Until(notBefore)
		}
	}
}

func (d *director) fillGaps(gaps int) {
	d.feed(func() []conntable.Entry { return d.table.Received(d.now(), func(netip.Addr) bool { return true }) })
	err := d.listOnce(fullListingTime)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.ctx.Err() != nil:
	case err != nil:
		d.setProblem(fmt.Errorf("cannot list the kernel's connections: %w", err))
	default:
		d.filled = gaps
		d.wakeSenders()
	}
}

func (d *director) listOnce(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(d.ctx, limit)
	defer cancel()
	d.mu.Lock()
	index, since, held, holdsAny := d.index, d.table.Head(), d.heldAddresses(), d.holdsAny()
	releases := d.releases
	d.mu.Unlock()
	holds := func(a netip.Addr) bool {
		isHeld, isOfInstance := held[a]
		return d.releases == releases && (isHeld || !isOfInstance && holdsAny)
	}
	err := d.kernel.List(ctx, index, func(entries []conntable.Entry) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.table.List(d.now(), entries, since, holds)
		d.hasEntries = d.hasEntries || len(entries) > 0
		d.wakeSenders()
	})
	if err != nil {
		return err
	}
	return d.kernel.Flush(ctx)
}
