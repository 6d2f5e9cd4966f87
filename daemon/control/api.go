package control

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/api"
	"github.com/keepmesh/keepmesh/daemon/control/lanmon"
	"github.com/keepmesh/keepmesh/daemon/facts"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

// initAPI builds the API from the routes of the services.
func (p *process) initAPI() {
	type routes = []func(*http.ServeMux)
	p.statusCache = api.NewStatusCache(p.collectStatus)
	p.api = api.New(api.Options{
		Node: hostAdapter{p}, Events: p.eventLog, Cache: p.statusCache, Log: p.log,
		Routes: func(mux *http.ServeMux) {
			p.addRoutes(mux, func(s *service) routes { return routes{s.routes, s.nodeRoutes} })
		},
		OpenRoutes: func(mux *http.ServeMux) { p.addRoutes(mux, func(s *service) routes { return routes{s.openRoutes} }) },
		PeerRoutes: func(mux *http.ServeMux) {
			p.addRoutes(mux, func(s *service) routes { return routes{s.peerRoutes, s.nodeRoutes} })
		},
	})
	p.localRoutes = http.NewServeMux()
	p.addRoutes(p.localRoutes, func(s *service) routes { return routes{s.nodeRoutes} })
}

// applySocket starts serving with the first configuration. Handlers read what the services above
// it have set up without a lock.
func (p *process) applySocket(o *offer) {
	if o.socket != nil {
		p.socket = o.socket
		p.socket.Serve(p.api)
	}
}

// applyHTTPListen starts, moves or stops the listener at http_listen, and rereads its certificate.
func (p *process) applyHTTPListen(o *offer) {
	cfg := o.cfg.Mesh
	if p.listener != nil && !p.listener.Serves(cfg) {
		p.listener.Close()
		p.listener = nil
	}
	p.alarms.Clear("http_tls")
	if cfg == nil {
		return
	}
	if cfg.Fault == "" {
		p.pageURL.Store(new(api.PageURL(cfg)))
	}
	if p.listener == nil {
		p.listener = p.api.Listen(cfg)
	}
	files := facts.New(p.inherited.Resolved.HTTPTLS)
	if err := p.listener.ReloadTLS(files.ReadFile); err == nil {
		p.httpTLSFiles = files
	} else {
		p.log.Warn("http_tls cannot be used", "err", err)
		p.alarms.Raise("http_tls", status.Alarm{
			Severity: status.Warning, Kind: status.OfCertificate, At: time.Now(), Try: status.Try(status.AboutHTTPS),
			Text: "http_tls of mesh.conf cannot be used until its files are fixed: " + err.Error(),
		})
	}
}

// The remaining methods implement api.Node.

func (h hostAdapter) NodeStatus(ctx context.Context) status.Node { return h.p.nodeStatus(ctx) }
func (h hostAdapter) WaitForMesh()                               { h.p.cluster.WaitForStart() }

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

func (h hostAdapter) IsCutOff(ctx context.Context, i *ipc.InstanceStatus) bool {
	return h.p.isCutOff(ctx, i)
}

func (h hostAdapter) UnreachableFrom(i *ipc.InstanceStatus, address netip.Addr) []string {
	view, _ := h.Peers()
	return lanmon.UnreachableFrom(&view, i, address)
}
