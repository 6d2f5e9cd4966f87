// Package relay connects keep_connections to the kernel. IPVS has no interface for its connections
// other than its sync daemons, so both run on the loopback interface, where nothing leaves the host:
//
//	IPVS ──▶ master daemon ── UDP ──▶ tap ──▶ Options.Report
//	IPVS ◀── backup daemon ◀── UDP ── Feed
//
// Markers (marker.go) travel through both daemons. They flush the master daemon's buffer, and prove
// that the whole path works.
package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/netif"
)

// The daemons use the usual group of IPVS, and the two ports after its usual one.
const tapPort, feedPort = 8849, 8850

var group = netip.AddrFrom4([4]byte{224, 0, 0, 81})

// Options configure a Relay.
type Options struct {
	Log    *slog.Logger
	IPVS   ipvs.Kernel // the Relay closes it
	RunDir string
	// Report receives the entries that the kernel sends, in order, from one goroutine.
	Report func([]conntable.Entry)
}

// Relay owns the sync daemons, their kernel settings and the hold-back rules. Different methods may
// run concurrently, except for Close. Check and HoldBack each have one caller at a time.
type Relay struct {
	opt     Options
	markers *markers
	tap     *tap
	drops   drops // as of the last Check
	// restartedAt is when the master daemon was last started, or found running.
	restartedAt time.Time
	holdBack    *netif.HoldBack // the rules in the kernel; nil if unknown

	feedMu sync.Mutex
	feed   *feed
}

// New returns a Relay that has changed nothing yet.
func New(opt Options) *Relay {
	r := &Relay{opt: opt}
	r.markers = newMarkers(r.Feed)
	return r
}

// ErrStarting is returned by Check until the first marker has passed through the kernel.
var ErrStarting = errors.New("the sync daemons are starting")

// Services reads the kernel's table of virtual services.
func (r *Relay) Services(ctx context.Context) (*lvs.Table, error) { return r.opt.IPVS.Read(ctx) }

// Check sets up or repairs everything, and returns what keeps connections from being copied. lost
// means that entries have been dropped since the last call. services are ours in the kernel.
func (r *Relay) Check(ctx context.Context, services *lvs.Table) (lost bool, err error) {
	if err := r.applySettings(services.Timeouts); err != nil {
		return false, errors.Join(err, stopDaemons(ctx, r.opt.IPVS))
	}
	if err := r.openSockets(); err != nil {
		return false, err
	}
	started, err := r.startDaemons(ctx)
	if err != nil {
		return false, err
	}
	r.markers.start(anyFamily(services))
	if err := r.checkMarkers(ctx); err != nil {
		return false, err
	}
	now, err := readDrops()
	if err != nil {
		return false, err
	}
	lost, r.drops = started || now != r.drops, now
	return lost, nil
}

// anyFamily prefers IPv4, whose loopback address every host has.
func anyFamily(services *lvs.Table) lvs.Family {
	if slices.ContainsFunc(services.Entries, func(e lvs.Entry) bool { return e.Family == lvs.IPv4 }) {
		return lvs.IPv4
	}
	return lvs.IPv6
}

// checkMarkers restarts the master daemon while no marker returns. That daemon binds to one of the
// host's addresses when it starts, and fails silently once the address is gone.
func (r *Relay) checkMarkers(ctx context.Context) error {
	silence, hasReturned := r.markers.silence()
	switch {
	case silence < markerTimeout && hasReturned:
		return nil
	case silence < markerTimeout:
		return ErrStarting
	case time.Since(r.restartedAt) > markerTimeout:
		if err := r.opt.IPVS.StopSync(ctx, master); err != nil {
			return err
		}
		if _, err := r.startDaemons(ctx); err != nil {
			return err
		}
	}
	return fmt.Errorf("the kernel's sync daemons do not respond; allow UDP to %s, ports %d and %d, on lo in the firewall", group, tapPort, feedPort)
}

func (r *Relay) openSockets() (err error) {
	if r.tap == nil {
		if r.tap, err = openTap(r.opt.Log, r.received); err != nil {
			return fmt.Errorf("cannot listen on %s:%d: %w", group, tapPort, err)
		}
	}
	r.feedMu.Lock()
	defer r.feedMu.Unlock()
	if r.feed == nil {
		if r.feed, err = openFeed(); err != nil {
			return fmt.Errorf("cannot open a socket to the backup sync daemon: %w", err)
		}
	}
	return nil
}

// received separates the markers from the entries of clients.
func (r *Relay) received(entries []conntable.Entry) {
	var ofClients, ofMarkers []conntable.Entry
	for _, e := range entries {
		if e.Service().Addr().IsLoopback() {
			ofMarkers = append(ofMarkers, e)
		} else {
			ofClients = append(ofClients, e)
		}
	}
	if len(ofClients) > 0 {
		r.opt.Report(ofClients)
		r.markers.due.Ring()
	}
	for _, e := range ofMarkers {
		r.markers.returned(ports{e.Client().Port(), e.Service().Port()})
	}
}

// Feed gives entries to the kernel.
func (r *Relay) Feed(entries []conntable.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	r.feedMu.Lock()
	defer r.feedMu.Unlock()
	if r.feed == nil {
		return ErrStarting
	}
	return r.feed.send(entries)
}

// Flush returns when Options.Report has had every entry that the kernel produced before the call.
func (r *Relay) Flush(ctx context.Context) error { return r.markers.flush(ctx) }

// HoldBack replaces the hold-back rules, or restores them if another program has removed them.
func (r *Relay) HoldBack(h netif.HoldBack) error {
	h.PrivateGroup = group
	if r.holdBack != nil && r.holdBack.Equal(&h) {
		if exists, err := netif.HasHoldBack(); exists || err != nil {
			return err
		}
		r.opt.Log.Warn("another program removed the nftables table of keep_connections, restoring it", "table", netif.HoldBackTable)
	}
	r.holdBack = nil
	if err := markInUse(r.opt.RunDir); err != nil {
		return err
	}
	if err := netif.SetHoldBack(&h); err != nil {
		return err
	}
	r.holdBack = &h
	return nil
}

// Close ends the Relay. With keep, the daemons, settings and rules stay for a successor.
func (r *Relay) Close(ctx context.Context, keep bool) (err error) {
	r.markers.stop()
	if r.tap != nil {
		r.tap.close()
	}
	r.feedMu.Lock()
	if r.feed != nil {
		r.feed.close(!keep)
		r.feed = nil
	}
	r.feedMu.Unlock()
	if !keep {
		err = Purge(ctx, r.opt.IPVS, r.opt.RunDir)
	}
	return errors.Join(err, r.opt.IPVS.Close())
}
