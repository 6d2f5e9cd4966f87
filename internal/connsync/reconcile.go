package connsync

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// reconcileState is the result of comparing the table with the kernel's counters.
type reconcileState struct {
	// changes counts the events after which the kernel may lack copies, and verified those that a
	// comparison has followed.
	changes, verified int
	added             map[conntable.Server]time.Duration // since the last comparison
	withdrawn         map[netip.Addr]bool                // the absent real servers whose entries were withdrawn
	difference        conntable.Difference               // of the last comparison, without Feed
	kernelSize        int                                // the kernel's entries, including other programs'
	masqueraded       map[conntable.Server]translation
}

// translation is source NAT to an address that does not move.
type translation struct {
	virtual, source netip.Addr
	open            int // the affected connections
}

// kernelChanged makes the copy incomplete until the next comparison. The caller holds mu.
func (d *director) kernelChanged() {
	d.changes++
	d.checkDue.Ring()
}

// configure sets the virtual services that are ours.
func (d *director) configure(services []lvs.Key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.configured = services
	d.setServices(d.kernelServices)
	d.checkDue.Ring()
}

// applied follows the balancer's changes. A server can leave and return between two comparisons.
func (d *director) applied(ops []lvs.Op, began time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for n := range ops {
		switch op := &ops[n]; op.Kind {
		case lvs.OpNewDest:
			d.added[conntable.NewServer(op.Service.Key, netip.AddrPortFrom(op.Dest.Addr, op.Dest.Port))] = began.Sub(d.started)
			d.kernelChanged()
		case lvs.OpDelDest, lvs.OpNewService, lvs.OpDelService, lvs.OpFlush:
			d.kernelChanged()
		default:
		}
	}
}

// reconcile compares the table with the kernel's counters, and repairs either. changes and added are
// from before the services were read. It reports whether a repair has yet to be verified.
func (d *director) reconcile(changes int, added map[conntable.Server]time.Duration) (isPending bool, err error) {
	began := d.now()
	seen, err := d.kernel.Observe(d.ctx)
	if err != nil {
		return false, err
	}
	o := &conntable.Observation{At: began, Added: added, Flushes: seen.Flushes, Counters: map[conntable.Server]conntable.Counters{}}
	var samples map[conntable.Server]conntable.Sample
	d.feed(func() []conntable.Entry {
		d.kernelSize = d.sumCounters(seen.Counters, o.Counters)
		d.followAdded(o)
		d.difference = *d.table.Reconcile(d.now(), o)
		diff := &d.difference
		for server := range diff.Withdrawn {
			d.withdrawn[server.Real.Addr()] = true
		}
		if diff.NeedsAudit || d.isPartial() {
			d.auditDue.Ring()
		}
		d.wakeSenders()
		feed := diff.Feed
		diff.Feed = nil
		isPending = len(feed) > 0 || diff.IsPending
		samples = diff.NAT
		return feed
	})
	masqueraded := d.findMasquerading(samples)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.verified, d.masqueraded = changes, masqueraded
	return isPending, nil
}

// sumCounters adds the counters of configured services to sums, and returns the number of all entries.
func (d *director) sumCounters(all []ipvs.Counters, sums map[conntable.Server]conntable.Counters) (total int) {
	for service := range xslices.Refs(all) {
		for dest := range xslices.Refs(service.Dests) {
			total += int(dest.Active + dest.Inactive + dest.Persistent)
			if !d.index.IsConfigured(service.Key) {
				continue
			}
			server := conntable.NewServer(service.Key, dest.Real)
			sum := sums[server]
			sum.Active += int(dest.Active)
			sum.Inactive += int(dest.Inactive)
			sum.Persistent += int(dest.Persistent)
			sums[server] = sum
		}
	}
	return total
}

// followAdded marks the added servers as handled. Without expire_nodest_conn, their connections
// resume, so those that were withdrawn have to be read from the kernel.
func (d *director) followAdded(o *conntable.Observation) {
	for server, at := range o.Added {
		if d.added[server] == at {
			delete(d.added, server)
		}
		if d.withdrawn[server.Real.Addr()] && !o.Flushes && o.Counters[server] != (conntable.Counters{}) {
			d.addGap()
		}
	}
	for server := range o.Added {
		delete(d.withdrawn, server.Real.Addr())
	}
}

// findMasquerading returns the NAT servers that see an address of this director as their client.
func (d *director) findMasquerading(samples map[conntable.Server]conntable.Sample) map[conntable.Server]translation {
	d.mu.Lock()
	floating, previous := d.holdings().held, d.masqueraded
	d.mu.Unlock()
	sources, err := d.kernel.Sources(samples)
	if err != nil {
		d.log.Debug("cannot check for masquerading", "err", err)
	}
	found := map[conntable.Server]translation{}
	for server, sample := range samples {
		source, isKnown := sources[server]
		if !isKnown {
			source = previous[server].source
		}
		if _, floats := floating[source]; source.IsValid() && !floats && source != sample.Entry.Client().Addr() {
			found[server] = translation{virtual: sample.Entry.Service().Addr(), source: source, open: sample.Open}
		}
	}
	return found
}

// shortfall returns the open connections that this node's kernel could not continue for a director,
// by virtual address. The caller holds mu.
func (d *director) shortfall(request *copyRequest) map[netip.Addr]int {
	missing := map[netip.Addr]int{}
	maps.Copy(missing, d.difference.Lacking)
	for a, count := range d.difference.Stranded {
		_, isOfInstance := d.holdings().held[a]
		mayServe := func(k lvs.Key) bool { return k.Addr == a || k.FWMark != 0 }
		if isOfInstance || slices.ContainsFunc(d.configured, mayServe) {
			missing[a] += count
		}
	}
	maps.DeleteFunc(missing, func(a netip.Addr, _ int) bool {
		_, isOfInstance := d.holdings().held[a]
		return isOfInstance && !request.Claim.isEmpty() && !request.Claim.names(a)
	})
	return missing
}

// isVerified reports whether the last comparison is current, and found the templates in the kernel.
// Only an audit can repair those, so they do not count if the kernel is too large for one.
func (r *reconcileState) isVerified() bool {
	return r.verified == r.changes && (!r.difference.LacksTemplates || r.kernelSize > maxAudited)
}

// replaceTemplates feeds the templates whose previous version had to expire first.
func (d *director) replaceTemplates() {
	for d.replacementDue.Wait(d.ctx, time.Hour) && clock.Wait(d.ctx, firstRetry) {
		d.feed(func() []conntable.Entry {
			feed := d.table.Replacements(d.now())
			if len(feed) > 0 { // the previous version may have survived
				d.auditDue.Ring()
			}
			return feed
		})
	}
}
