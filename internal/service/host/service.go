package host

import (
	"context"
	"net/http"
	"os"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/mesh"
)

// Service is what one feature subscribes to. The process calls the services in the order of its
// list, and knows nothing else about them. All functions are optional, except for HandOver.
//
//	Run ──▶ Prepare ──▶ Apply ──▶ Stopping ──▶ Quiesce ──▶ Stop
//	           ▲──reload──┤
//	                      └─────▶ AwaitIdle ──▶ Pause ──▶ Settle ──▶ HandOver
//
// Unless its comment says otherwise, a function runs on the process's loop. It may use the service's
// state without a lock, and must not block or call a Host method that takes a context.
type Service struct {
	Name string
	// After lists the services that must get each event before this one. The process does not start
	// if its list has another order.
	After []Predecessor

	// Run is started in a goroutine with the process, before there is a configuration.
	Run func()
	// Prepare does everything that can fail for a new configuration. An error rejects it. Otherwise
	// apply, which may be nil, is called if the configuration becomes active.
	Prepare func(*Offer) (apply func(), err error)
	// Apply activates a configuration that needs no preparation.
	Apply func(*Offer)
	// Stopping announces the shutdown, before the last transitions of the vrrp process.
	Stopping func()
	// Quiesce ends the service's own activity, before any service is stopped.
	Quiesce func()
	// Stop releases the service, in reverse order. With StopInBackground it may block on a disk or the
	// network: the other services are stopped meanwhile, and it is abandoned after a timeout.
	Stop             func()
	StopInBackground bool

	// Busy describes an operation that a restart must not cut in half, such as "a push is in
	// progress", or returns "". Any goroutine may call it.
	Busy func() string
	// AwaitIdle waits, outside the loop, for work that a restart should let finish but can hand over.
	// If ctx ends first, it describes that work.
	AwaitIdle func(ctx context.Context) (busy string)
	// Pause holds back the service's operations from the decision to restart until resume is called.
	// It returns false if one is in progress. It runs outside the loop.
	Pause func() (resume func(), ok bool)
	// Settle waits, outside the loop, until the service's pending changes have taken effect.
	Settle func(ctx context.Context)
	// HandOver replaces Quiesce and Stop in `keepmesh restart`, in reverse order. It must leave
	// everything outside the process as it is. A service that passes nothing on says why, with
	// Stateless or Rebuilt.
	HandOver func(*Bequest) error
	// Resolved adds what the service has read from the host and is still using, besides Offer.Facts.
	// It follows HandOver, or Stop if the daemon stops and starts for a restart.
	Resolved func(*restart.Resolved)

	// StateChanged gets every report about an instance or group; see also OnTransition.
	StateChanged func(*ipc.State)
	// Snapshot gets each complete snapshot, after the transitions that it has revealed.
	Snapshot func(*ipc.Snapshot)
	// VRRPReady means that the vrrp process with this boot number must be sent everything that it
	// needs from the service again. isNew is false if it has only changed its configuration.
	VRRPReady func(boot uint64, isNew bool)
	// VRRPCrashed means that the vrrp process has died, and that its addresses have been removed.
	VRRPCrashed func()
	// FromVRRP and FromGuardian get every message of those processes. file is nil if the message has
	// none, and is closed afterwards.
	FromVRRP     func(m *ipc.Message, file *os.File)
	FromGuardian func(*ipc.Message)

	// MeshStarted begins a mesh session, which ends with ctx.
	MeshStarted func(ctx context.Context)
	// Tick is called every second during a mesh session.
	Tick func()
	// MemberAlive reports a member that has joined or returned, and MembersChanged any change of the
	// gossip view. NodeReset follows `keepmesh cluster reset`. They run outside the loop.
	MemberAlive    func(*mesh.Node)
	MembersChanged func()
	NodeReset      func(context.Context)

	// Report adds to this node's status. Collect adds to the input of the cluster's status while the
	// nodes are queried, concurrently with the other services, and Diagnose when all is collected. Any
	// goroutine may call them.
	Report   func(*status.Node)
	Collect  func(context.Context, *diagnose.Input)
	Diagnose func(context.Context, *diagnose.Input)

	// The routes of the service, by who may use them.
	Routes     func(*http.ServeMux) // operators
	OpenRoutes func(*http.ServeMux) // anyone, without authentication
	PeerRoutes func(*http.ServeMux) // other members
	NodeRoutes func(*http.ServeMux) // operators, other members, and this node through Host.Call
}

// OnTransition returns a Service.StateChanged that passes on only changes of state, without the
// removal of a sync group.
func OnTransition(handle func(*ipc.State)) func(*ipc.State) {
	return func(s *ipc.State) {
		if IsTransition(s) {
			handle(s)
		}
	}
}

// IsTransition reports whether OnTransition passes s on.
func IsTransition(s *ipc.State) bool {
	isRemovedGroup := s.Kind == ipc.Group && s.Deleted
	return s.ChangesState() && !isRemovedGroup
}

// BusyWith returns a Service.Busy that gives the description while isBusy is true.
func BusyWith(description string, isBusy func() bool) func() string {
	return func() string {
		if isBusy() {
			return description
		}
		return ""
	}
}

// Bequest is what a control process leaves to its successor in a restart.
type Bequest struct {
	State restart.Control
	Files restart.Files
}

// Stateless is the HandOver of a service that keeps nothing between requests.
func Stateless(*Bequest) error { return nil }

// Rebuilt is the HandOver of a service whose successor derives its state from the configuration,
// Resolved, the vrrp process, the other members or the disk, as it does after a crash.
func Rebuilt(*Bequest) error { return nil }
