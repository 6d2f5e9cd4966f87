package ipvs

import (
	"context"
	"errors"
	"net/netip"

	"github.com/keepmesh/keepmesh/lvs"
)

// Kernel is an IPVS table and what belongs to it. Its methods may be called from
// any goroutine.
type Kernel interface {
	// Read gives the table without counters. On a host without IPVS the
	// error is an *Unavailable.
	Read(ctx context.Context) (*lvs.Table, error)
	// Apply carries operations out in their order. A refused one does not
	// stop the others; all refused ones are returned, but for the
	// destinations of a service that was refused itself. A new entry that is
	// there already is changed instead, one that is to be changed and is
	// missing is added, and one that is to go and is gone is no error. The
	// second result is an error of the connection: then nothing is known
	// of what was done.
	Apply(ctx context.Context, ops []lvs.Op) ([]lvs.OpError, error)
	// RemoveServices deletes the services that selected accepts, with their destinations, and
	// returns their number. A service that cannot be deleted does not stop the others.
	RemoveServices(ctx context.Context, selected func(lvs.Key) bool) (int, error)
	// AllCounters reads the counters of every service and its destinations.
	AllCounters(ctx context.Context) ([]Counters, error)
	// Flows counts the open connections. The kernel's listing takes time quadratic in their number,
	// so ctx should have a deadline. If that passes, the counts so far come with the error.
	Flows(ctx context.Context) (map[Flow]uint32, error)
	// Sysctl and SetSysctl read and write a setting in the table's network namespace.
	Sysctl(name Sysctl) (string, error)
	SetSysctl(name Sysctl, value string) error
	// StartSync and StopSync run the sync daemons. Stopping one that is
	// not running is an error that wraps ESRCH, and so is starting one
	// twice, with EEXIST.
	StartSync(ctx context.Context, a lvs.SyncDaemon) error
	StopSync(ctx context.Context, a lvs.SyncDaemon) error
	Daemons(ctx context.Context) ([]lvs.SyncDaemon, error)
	// Close ends the goroutines. The table stays.
	Close() error
}

// Stats are the kernel's counters; the last five are rates a second.
type Stats struct {
	Connections, PacketsIn, PacketsOut, BytesIn, BytesOut uint64
	CPS, PPSIn, PPSOut, BPSIn, BPSOut                     uint64
}

// fields are in the kernel's order (IPVS_STATS_ATTR_*).
func (s *Stats) fields() [10]*uint64 {
	return [...]*uint64{
		&s.Connections, &s.PacketsIn, &s.PacketsOut, &s.BytesIn, &s.BytesOut, &s.CPS, &s.PPSIn, &s.PPSOut, &s.BPSIn, &s.BPSOut,
	}
}

// Add adds the counters of o to s.
func (s *Stats) Add(o *Stats) {
	for n, v := range s.fields() {
		*v += *o.fields()[n]
	}
}

// Counters are the statistics of one service and its destinations.
type Counters struct {
	Key   lvs.Key
	Stats Stats
	Dests []DestCounters
}

// DestCounters are the statistics of one destination.
type DestCounters struct {
	Real                         netip.AddrPort
	Weight                       int32
	Active, Inactive, Persistent uint32 // connections
	Stats                        Stats
}

// Unavailable says that this host has no IPVS, and why.
type Unavailable struct{ Why error }

// Error ends with what to do.
func (u *Unavailable) Error() string {
	return "no IPVS on this host: " + u.Why.Error() + "; load the kernel module ip_vs"
}

// Unwrap returns the cause.
func (u *Unavailable) Unwrap() error { return u.Why }

// IsUnavailable tells whether an error means that there is no IPVS at all.
func IsUnavailable(err error) bool {
	_, is := errors.AsType[*Unavailable](err)
	return is
}
