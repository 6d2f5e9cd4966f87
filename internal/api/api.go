package api

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/throttle"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Node is what the API needs from the control process. Its methods may be called from any
// goroutine.
type Node interface {
	// Event, Status and Store are those of host.Host.
	Event(code reasoncode.Code, instance, text string)
	Status(ctx context.Context) status.Status
	Store() (host.Store, error)

	// Name returns this node's name, which a reload may change.
	Name() string
	// NodeStatus returns this node's own report.
	NodeStatus(ctx context.Context) status.Node
	// Moves returns this node's copy of the history of moves.
	Moves(ctx context.Context) history.Record
	// Peers returns the gossip view and a transport to the members. Both are zero without a mesh.
	Peers() (mesh.View, *http.Transport)
	// WaitForMesh blocks briefly while the mesh is starting.
	WaitForMesh()
	// ExplainStoreError rewords an error of the store: what failed, why, and an alternative.
	ExplainStoreError(err error, what, alternative string) error
	// IsCutOff reports whether this node is alone on the LAN of an instance that it holds.
	IsCutOff(ctx context.Context, i *ipc.InstanceStatus) bool
	// UnreachableFrom returns the members whose probes of an address held here get no reply.
	UnreachableFrom(i *ipc.InstanceStatus, address netip.Addr) []string
}

// Options configure a Server. Each of the route functions is called once for every listener.
type Options struct {
	Node   Node
	Events *events.Log
	Cache  *StatusCache
	Log    *slog.Logger
	// Routes adds routes for operators. They are subject to authentication and audit.
	Routes func(*http.ServeMux)
	// OpenRoutes adds routes that need no authentication at http_listen, such as metrics.
	OpenRoutes func(*http.ServeMux)
	// PeerRoutes adds routes for other members.
	PeerRoutes func(*http.ServeMux)
	// InTurn delays the requests that must run one at a time. It may be nil.
	InTurn func(http.Handler) http.Handler
}

// Server builds the handlers of the API. Its listeners are Socket and Listener.
type Server struct {
	node   Node
	events *events.Log
	cache  *StatusCache
	log    *slog.Logger

	quiet      *throttle.Throttle // for the log of rejected requests
	rejections [rejectionCount]atomic.Uint64

	addRoutes, addOpenRoutes, addPeerRoutes func(*http.ServeMux)
	inTurn                                  func(http.Handler) http.Handler
}

// New returns a Server that does not listen yet.
func New(o Options) *Server {
	return &Server{
		node: o.Node, events: o.Events, cache: o.Cache, log: o.Log, quiet: throttle.New(rejectionLogInterval),
		addRoutes: o.Routes, addOpenRoutes: o.OpenRoutes, addPeerRoutes: o.PeerRoutes, inTurn: o.InTurn,
	}
}

// routes returns the routes for operators.
func (s *Server) routes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/status", s.serveStatus)
	mux.HandleFunc("GET /v1/explain", s.serveExplain)
	mux.HandleFunc("GET /v1/holders", s.serveHolders)
	mux.HandleFunc("GET /v1/moves", s.serveMoves)
	mux.HandleFunc("GET /v1/events", s.serveEvents)
	mux.HandleFunc("GET /v1/cluster/events", s.serveClusterEvents)
	s.kvRoutes(mux)
	s.healthRoutes(mux)
	s.addOpenRoutes(mux)
	s.addRoutes(mux)
	return mux
}

// PeerHandler returns the API for other members. The link has already authenticated them.
func (s *Server) PeerHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/events", s.serveEvents)
	mux.HandleFunc("GET "+SummaryPath, s.serveSummary)
	s.addPeerRoutes(mux)
	return mux
}

// withMiddleware makes requests wait for a starting mesh and for their turn, checks their
// preconditions, and audits writes. A write also drops the cached status.
func (s *Server) withMiddleware(mux *http.ServeMux) http.Handler {
	next := s.checkPreconditions(s.audit(mux))
	if s.inTurn != nil {
		next = s.inTurn(next)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.node.WaitForMesh()
		if !isRead(r) {
			defer s.cache.drop() // a write that has failed may have had an effect too
		}
		next.ServeHTTP(w, r)
	})
}
