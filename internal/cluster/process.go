package cluster

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Process is what the package needs from the control process. Its methods may be called from any
// goroutine.
type Process interface {
	// Event, Status and Call are those of host.Host.
	Event(code reasoncode.Code, instance, text string)
	Status(ctx context.Context) status.Status
	Call(ctx context.Context, node, path string, request, response any) error

	// RecordEvent adds an event with more fields than Event has.
	RecordEvent(events.Event)
	// MemberReports asks the other members for their status. Those that do not reply are not Live.
	MemberReports(ctx context.Context) []status.Node
	// LastSnapshot returns what the vrrp process reported last.
	LastSnapshot() ipc.Snapshot
	// OnLoop queues a function for the control loop. The loop itself must not call it.
	OnLoop(func())
	// SendVRRP sends a message to the vrrp process without blocking, and reports whether it was sent.
	SendVRRP(*ipc.Message) bool
	// RequestReload asks the guardian to read the configuration files again.
	RequestReload()
	// Reload is that of host.Host.
	Reload(ctx context.Context) (host.Reloaded, error)
}

// Hooks notify the process of changes in the membership. All of them must be set.
type Hooks struct {
	// Created is called for a new Member before Current.Member returns it.
	Created func(*Member)
	// PeerHandler returns the API for other members. It is called on the loop.
	PeerHandler func() http.Handler
	// Started is called on the loop when a Member serves the other members.
	Started func(*Member)
	// MemberAlive is called when another member appears or comes back. It must not block.
	MemberAlive func(*mesh.Node)
	// ViewChanged is called after gossip has reported a change, and every five seconds.
	ViewChanged func()
	// PolicyDeclared reports whether this node has written its fencing policy to the store.
	PolicyDeclared func() bool
	// OwnPolicy returns the fencing policy of this node's mesh.conf, whatever the cluster has agreed on.
	OwnPolicy func() string
	// OwnFile returns the path of this node's keepalived.conf.
	OwnFile func() string
	// ObstacleOfJoin is that of push.Pusher.
	ObstacleOfJoin func(ctx context.Context, guest *fencedefault.Guest, replaced string) *fencedefault.Obstacle
	// Reset is called after an operator has reset this node.
	Reset func(context.Context)
}

// Options configure a Manager.
type Options struct {
	// Current is where the Manager publishes its state. Each Manager needs its own.
	Current *Current
	Process Process
	Hooks   Hooks
	Log     *slog.Logger
	Alarms  *alarms.Set
	// EssentialKeys may be written even when the store is full, like the cluster's own keys.
	EssentialKeys []string
}
