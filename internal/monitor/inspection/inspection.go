// Package inspection serves keepalived's interfaces for looking into a running daemon: the dump
// files, SNMP and D-Bus. Packages dump, snmp and dbus have the formats and protocols. This package
// collects the state that they show, and carries out their few commands.
package inspection

import (
	"context"
	"log/slog"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/director/balance"
	"github.com/keepmesh/keepmesh/internal/monitor/snmp"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/internal/track"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Process is what the services need from the control process.
type Process interface {
	host.Loop
	// Event is that of host.Host.
	Event(code reasoncode.Code, instance, text string)
	// Enqueue is like OnLoop, but drops the job if ctx ends while the queue is full.
	Enqueue(ctx context.Context, job func())
	// NodeStatus returns this node's own report, after it has waited briefly for a new snapshot.
	// NodeStatusWithin waits up to timeout.
	NodeStatus(ctx context.Context) status.Node
	NodeStatusWithin(ctx context.Context, timeout time.Duration) status.Node
	// LastSnapshot returns what the vrrp process reported last.
	LastSnapshot() ipc.Snapshot
	// Reloads returns the number of reloads since startup.
	Reloads() int64
	// QueueReload queues a request to the guardian to read the configuration files again.
	QueueReload()
	// Announce makes the vrrp process announce the addresses of an instance.
	Announce(instance string)

	// Only the loop may call the following methods.

	// Settings returns the active configuration, which must not be modified.
	Settings() *settings.Control
	// Facts returns what was read from the host for the active configuration.
	Facts() *facts.Set
	// Model returns the parsed configuration, or nil if there is none or it can no longer be parsed.
	Model() *config.Config
	// ReplaceModel changes what Model returns, until the next reload.
	ReplaceModel(*config.Config)
	// ClearStatistics resets the counters of the vrrp process.
	ClearStatistics()
}

// Trackers reports the tracked files and processes. Only the loop may call it.
type Trackers interface {
	FileStates() []track.FileState
	ProcessStates() []track.ProcessState
}

// LoadBalancing gives access to the virtual servers.
type LoadBalancing interface {
	// Balancer returns nil without virtual servers.
	Balancer() *balance.Balancer
	// Rebalance activates a changed model of the active configuration. Only the loop may call it.
	Rebalance(model *config.Config, active *host.Offer) error
}

// Settings are the services' other dependencies.
type Settings struct {
	Log      *slog.Logger
	Started  time.Time // when the process started
	Trackers Trackers
	LVS      LoadBalancing
	Traps    *Traps
}

// Services each have an entry of their own in the process's list.
type Services struct {
	Dumps *Dumps
	SNMP  *SNMP
	DBus  *DBus
}

// sources are where the services get the daemon's state.
type sources struct {
	ctx      context.Context // ends when the loop stops
	proc     Process
	log      *slog.Logger
	started  time.Time
	trackers Trackers
	lvs      LoadBalancing
}

// New returns the services. ctx must end when the loop stops.
func New(ctx context.Context, p Process, set Settings) Services {
	shared := &sources{ctx: ctx, proc: p, log: set.Log, started: set.Started, trackers: set.Trackers, lvs: set.LVS}
	dumps := &Dumps{sources: shared}
	return Services{
		Dumps: dumps,
		SNMP:  &SNMP{sources: shared, traps: set.Traps, history: snmp.NewHistory()},
		DBus:  &DBus{sources: shared, dumps: dumps, states: map[string]ipc.RouterState{}},
	}
}

// fromLoop calls read on the loop and returns its result, or the zero value if ctx ends first.
func fromLoop[T any](ctx context.Context, p Process, read func() T) (zero T) {
	result := make(chan T, 1)
	p.Enqueue(ctx, func() { result <- read() })
	select {
	case value := <-result:
		return value
	case <-ctx.Done():
		return zero
	}
}
