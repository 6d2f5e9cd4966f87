package control

import (
	"context"
	"net/http"
	"net/netip"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/internal/operator/turn"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// routes are some of the route functions of a host.Service.
type routes = []func(*http.ServeMux)

// newAPI returns the API. It collects the routes of the services whenever a listener opens.
func newAPI(p *process, isolation *isolationService, turns *turn.Service) *api.Server {
	return api.New(api.Options{
		Node: apiNode{hostAdapter{p}, isolation}, Events: p.eventLog, Cache: p.statusCache, Log: p.log, InTurn: turns.Wrap,
		Routes: func(mux *http.ServeMux) {
			p.addRoutes(mux, func(s *host.Service) routes { return routes{s.Routes, s.NodeRoutes} })
		},
		OpenRoutes: func(mux *http.ServeMux) {
			p.addRoutes(mux, func(s *host.Service) routes { return routes{s.OpenRoutes} })
		},
		PeerRoutes: func(mux *http.ServeMux) {
			p.addRoutes(mux, func(s *host.Service) routes { return routes{s.PeerRoutes, s.NodeRoutes} })
		},
	})
}

func newTurns(p *process) *turn.Service {
	members := func() ([]mesh.Node, http.RoundTripper) {
		if m := p.cluster.Member(); m != nil {
			return m.Alive(), m.Transport()
		}
		return nil, nil
	}
	return turn.New(turn.Settings{Node: p.node, Members: members, IsRemoving: func() bool { return p.cluster.Member().IsRemoving() }})
}

// nodeRoutes returns a handler for the NodeRoutes of all services.
func (p *process) nodeRoutes() *http.ServeMux {
	mux := http.NewServeMux()
	p.addRoutes(mux, func(s *host.Service) routes { return routes{s.NodeRoutes} })
	return mux
}

// apiNode implements api.Node, with the following methods of hostAdapter.
type apiNode struct {
	hostAdapter
	*isolationService
}

func (h hostAdapter) NodeStatus(ctx context.Context) status.Node { return h.p.nodeStatus(ctx) }
func (h hostAdapter) WaitForMesh()                               { h.p.cluster.WaitForStart() }

func (h hostAdapter) Moves(ctx context.Context) history.Record { return h.p.moves.Record(ctx) }

func (h hostAdapter) Peers() (mesh.View, *http.Transport) {
	if m := h.p.cluster.Member(); m != nil {
		return m.Gossip().View(), m.Transport()
	}
	return mesh.View{}, nil
}

func (h hostAdapter) ExplainStoreError(err error, what, alternative string) error {
	if m := h.p.cluster.Member(); m != nil {
		return m.ExplainError(err, what, alternative)
	}
	return err
}

func (h hostAdapter) UnreachableFrom(i *ipc.InstanceStatus, address netip.Addr) []string {
	view, _ := h.Peers()
	return lanmon.UnreachableFrom(&view, i, address)
}
