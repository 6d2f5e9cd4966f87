package api

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// fakeNode is a Node named n1 without a mesh. It records the texts of its events.
type fakeNode struct {
	Node        // other methods panic
	store       host.Store
	report      status.Node
	cutOff      bool
	unreachable []string
	events      []string
}

func (n *fakeNode) Name() string                                   { return "n1" }
func (n *fakeNode) WaitForMesh()                                   {}
func (n *fakeNode) Peers() (mesh.View, *http.Transport)            { return mesh.View{}, nil }
func (n *fakeNode) Store() (host.Store, error)                     { return n.store, nil }
func (n *fakeNode) ExplainStoreError(err error, _, _ string) error { return err }
func (n *fakeNode) NodeStatus(context.Context) status.Node         { return n.report }
func (n *fakeNode) Event(_ reasoncode.Code, _, text string)        { n.events = append(n.events, text) }

func (n *fakeNode) Status(context.Context) status.Status { return status.Status{} }

func (n *fakeNode) Moves(context.Context) history.Record { return history.Record{} }

func (n *fakeNode) IsCutOff(context.Context, *ipc.InstanceStatus) bool { return n.cutOff }

func (n *fakeNode) UnreachableFrom(*ipc.InstanceStatus, netip.Addr) []string { return n.unreachable }

// newServer returns a Server with an empty event log and one route of a service.
func newServer(n *fakeNode) *Server {
	none := func(*http.ServeMux) {}
	return New(Options{
		Node: n, Events: events.NewLog(), Cache: NewStatusCache(nil), Log: slog.New(slog.DiscardHandler),
		OpenRoutes: none, PeerRoutes: none,
		Routes: func(mux *http.ServeMux) {
			mux.HandleFunc("GET /v1/vrids", func(http.ResponseWriter, *http.Request) {})
		},
	})
}
