// Package host is the interface between the control process and its services.
//
//	operator, push, cloud, mtu, ... ──▶ Host ◀── control: the loop, the cluster, the API
//
// A service is created with a Host and its own settings, and subscribes to the process's events with
// a [Service]. It has its own routes and lock, and does not import package control, so its tests need no
// process and no network. It reaches other services through its settings, and may import one for its
// types, as director imports connsync.
// State that must be the same on all nodes goes into the Store; state that each node reports about
// itself is gossiped with Publish.
//
// The package also has the helpers that services share for HTTP and for the gossip view.
package host

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Host is the control process as a service sees it. Its methods may be called from any goroutine,
// but not from a function that the process calls, such as an OverrideFunc.
type Host interface {
	// Snapshot asks the vrrp process for its current state.
	Snapshot(ctx context.Context) (ipc.Snapshot, error)
	// Adjust replaces the priority overrides of a source, nil for none, and resigns some instances
	// in the same step, so that no advert has the old priority after the resignation. It returns
	// when the vrrp process has done both. After an error the overrides are still recorded, and
	// take effect as soon as that process can be reached.
	Adjust(ctx context.Context, from Source, want OverrideFunc, resign Resignation) error

	// Status queries all nodes and returns the status of the cluster.
	Status(ctx context.Context) status.Status
	// Members returns the other nodes that are alive or suspect, with their last gossip.
	Members() []mesh.Node
	// Call sends a request to a node, which may be this one: a POST, or a GET if request is nil. The
	// error is an *Error.
	Call(ctx context.Context, node, path string, request, response any) error

	// Store returns the replicated key-value store, or why there is none. It is valid until the mesh
	// session ends.
	Store() (Store, error)
	// Publish gossips a small value of this node under a key, until the mesh session ends. An empty
	// value withdraws the key. It fails without a mesh, and beyond the limits of mesh.PublishValue.
	Publish(key string, value []byte) error
	// PeerValues returns what the Members have published under a key, by node name.
	PeerValues(key string) map[string][]byte

	// Event adds to the event log. The instance may be empty.
	Event(code reasoncode.Code, instance, text string)
	// Alarm shows a condition in status until it is nil.
	Alarm(name string, a *status.Alarm)

	// Reload makes the guardian read the configuration again, and waits for the result.
	Reload(ctx context.Context) (Reloaded, error)
	// ActiveConfig identifies the configuration that this process runs.
	ActiveConfig() versions.Mark
}

// Reloaded is the result of a reload.
type Reloaded struct {
	// Refused is why the new configuration was rejected, if it was. The previous one then stays
	// active.
	Refused string
	// Mistakes are the errors in the new configuration that the previous one did not have.
	Mistakes []string
}

// Source is the service behind a priority override. override.Precedence describes and ranks the sources.
type Source = override.Source

// The sources.
const (
	Operator  = override.Operator
	Trial     = override.Trial
	Unfit     = override.Unfit
	Group     = override.Group
	Cloud     = override.Cloud
	Grace     = override.Grace
	Director  = override.Director
	Spread    = override.Spread
	Successor = override.Successor
	Port      = override.Port
)

// OverrideFunc returns the current override of a source for an instance. It is called for every
// instance after each snapshot of the vrrp process, so overrides can expire and new instances get
// theirs. It must not block.
type OverrideFunc func(i *ipc.InstanceStatus) Override

// Override temporarily changes the priority of one instance. The zero value changes nothing.
type Override = override.Override

// Leave returns the override that leaves an instance to other nodes; see override.Leave.
func Leave(i *ipc.InstanceStatus, cause string) Override { return override.Leave(i.Priority, cause) }

// FailuresOf returns the value of mesh.Instance.Failures; see override.FailuresOf.
func FailuresOf(names []string) []uint16 { return override.FailuresOf(names) }

// Resignation names instances that this node holds and should hand over. They resign at once; see
// AdjustAndMove for cloud addresses.
type Resignation struct {
	Instances []string
	Cause     string
}
