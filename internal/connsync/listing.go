package connsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// Listing the kernel's connections takes quadratic time, so each use has its limits.
const (
	// fullListingTime and lastListingTime bound the listings after a gap and after a release. The
	// second is useless once the new holder has stopped holding packets back.
	fullListingTime = 5 * time.Minute
	lastListingTime = holdBackTime
	// maxListed and maxAudited are the most entries that the kernel may have for a listing after a
	// gap, and for an audit.
	maxListed  = 1_000_000
	maxAudited = 200_000
	// The pause after such a listing is listingShare or auditShare times its cost.
	listingShare  = 10
	auditShare    = 30
	minAuditPause = 500 * time.Millisecond
	// maxListings is how often a holder lists its kernel after a gap. A listing can skip entries, and
	// the backups would then remove their copies.
	maxListings = 3
	// maxRelistingTime is the cost from which it gives up instead.
	maxRelistingTime = time.Minute
	// defaultTimeout is the kernel's default for an idle connection.
	defaultTimeout = 15 * time.Minute
)

// list passes the kernel's connections to store, which runs under mu. It returns once the reports
// from before its end have arrived too, with the processor time of the listing.
func (d *director) list(limit time.Duration, store func([]conntable.Entry)) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(d.ctx, limit)
	defer cancel()
	d.mu.Lock()
	index := d.index
	d.mu.Unlock()
	took = clock.ProcessorTime(func() {
		err = d.kernel.List(ctx, index, func(entries []conntable.Entry) {
			d.mu.Lock()
			defer d.mu.Unlock()
			store(entries)
		})
	})
	if err != nil {
		return took, err
	}
	return took, d.kernel.Flush(ctx)
}

// followReleases lists the kernel after the loss of an address. The kernel never reports an
// unfinished handshake, although the client may regard it as a connection.
func (d *director) followReleases() {
	for d.released.Wait(d.ctx, time.Hour) {
		d.mu.Lock()
		releases, isDue := d.releases, d.listed < d.releases
		d.mu.Unlock()
		if !isDue {
			continue
		}
		began := d.now()
		_, err := d.list(lastListingTime, func(entries []conntable.Entry) {
			d.table.ListReleased(d.now(), began, entries)
			d.contributed(entries)
		})
		if err != nil {
			d.log.Debug("cannot copy the unfinished handshakes", "err", err)
		}
		d.mu.Lock()
		d.listed = releases
		d.outdateSources()
		d.mu.Unlock()
	}
}

// addGap records that the table may lack entries of the kernel. The caller holds mu.
func (d *director) addGap() {
	d.gaps++
	d.gapFound.Ring()
}

// followGaps lists the kernel at startup, and after reports were lost. It waits for the states of
// the instances, because only a holder repeats a listing that may have skipped entries.
func (d *director) followGaps() {
	for d.gapFound.Wait(d.ctx, time.Hour) {
		d.mu.Lock()
		gaps, isDue := d.gaps, d.observed && d.filled < d.gaps
		d.mu.Unlock()
		if isDue {
			clock.Wait(d.ctx, listingShare*d.fillGaps(gaps))
		}
	}
}

// fillGaps returns the time that it spent listing.
func (d *director) fillGaps(gaps int) (total time.Duration) {
	var isListable bool
	d.feed(func() []conntable.Entry {
		isListable = d.kernelSize <= maxListed
		return d.table.Copies(d.now())
	})
	var err error
	for n := 0; isListable && n < maxListings; n++ {
		began, found := d.now(), 0
		var took time.Duration
		took, err = d.list(fullListingTime, func(entries []conntable.Entry) {
			found += d.table.List(d.now(), began, entries)
			d.contributed(entries)
		})
		total += took
		if err != nil || found == 0 {
			break
		}
		isListable = total < maxRelistingTime
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.ctx.Err() != nil:
		return total
	case !isListable || errors.Is(err, context.DeadlineExceeded):
		if d.holdings().holdsAny { // a backup gets the entries from the holder
			d.unlistedAt = time.Now()
		}
	case err != nil:
		d.setProblem(fmt.Errorf("cannot list the kernel's connections: %w", err))
		return total
	default:
		d.unlistedAt = time.Time{}
	}
	d.filled = gaps
	d.wakeSenders()
	return total
}

// renewalTime is the time within which the kernel reports each entry again or drops it. The caller
// holds mu.
func (d *director) renewalTime() time.Duration {
	timeouts := d.kernelServices.Timeouts
	return cmp.Or(time.Duration(max(timeouts.TCP, timeouts.UDP))*time.Second, defaultTimeout) + conntable.RefreshPeriod
}

// isOverLimit reports whether entries that did not fit may still be open. The caller holds mu.
func (d *director) isOverLimit() bool {
	if refused := d.table.Refused(); refused > d.refused {
		d.refused, d.refusedAt = refused, time.Now()
	}
	return time.Since(d.refusedAt) < d.renewalTime()
}

// isPartial reports whether the table lacks entries because of a limit. The caller holds mu.
func (d *director) isPartial() bool {
	return d.isOverLimit() || time.Since(d.unlistedAt) < d.renewalTime()
}

// audit compares the table with the kernel entry by entry, when the counters call for it.
func (d *director) audit() {
	for d.auditDue.Wait(d.ctx, time.Hour) {
		d.mu.Lock()
		isPossible := d.isListed() && d.kernelSize <= maxAudited
		d.mu.Unlock()
		if isPossible {
			clock.Wait(d.ctx, max(minAuditPause, auditShare*d.auditOnce()))
		}
	}
}

// auditOnce returns the time that it spent listing.
func (d *director) auditOnce() time.Duration {
	began := time.Now()
	listing := &conntable.Listing{Began: d.now(), IsMirrored: d.isMirrored}
	took, err := d.list(fullListingTime, func(entries []conntable.Entry) { listing.Entries = append(listing.Entries, entries...) })
	if err != nil {
		d.log.Debug("cannot compare the kernel's connections with their copies", "err", err)
		return took
	}
	d.feed(func() []conntable.Entry {
		feed, again := d.table.Audit(d.now(), listing)
		if again {
			d.auditDue.Ring()
		} else if d.isPartial() && d.refusedAt.Before(began) { // everything fits again
			d.refusedAt, d.unlistedAt = time.Time{}, time.Time{}
			d.outdateSources()
		}
		d.wakeSenders()
		return feed
	})
	return took
}
