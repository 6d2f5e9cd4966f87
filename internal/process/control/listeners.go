package control

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
)

// socketService serves the API on the socket in the run directory.
type socketService struct {
	api    *api.Server
	socket *api.Socket // nil before the first offer
}

func (s *socketService) service() host.Service {
	return host.Service{Name: "API socket", HandOver: host.Stateless, Prepare: s.prepare, Stop: func() { s.socket.Close() }}
}

// prepare opens the socket for the first configuration. Handlers read what the other services have
// set up without a lock, so this service comes last.
func (s *socketService) prepare(o *host.Offer) (apply func(), err error) {
	if !o.IsFirst {
		return nil, nil
	}
	if s.socket == nil {
		s.socket, err = api.ListenSocket(o.Config.RunDir)
	}
	return func() { s.socket.Serve(s.api) }, err
}

// httpService serves the API, the metrics and the page at http_listen, and the metrics at metrics_listen.
type httpService struct {
	p        *process
	api      *api.Server
	listener *api.Listener                       // nil without a mesh.conf
	tlsFiles *facts.Set                          // of the certificate that the listener uses
	valid    atomic.Pointer[config.Mesh]         // the last mesh.conf without a fault
	metrics  atomic.Pointer[api.MetricsListener] // nil without a metrics_listen
}

func (s *httpService) service() host.Service {
	return host.Service{
		Name: "http_listen", HandOver: host.Rebuilt, Resolved: func(r *restart.Resolved) { r.HTTPTLS = s.tlsFiles.Record() },
		Apply: s.apply, Stop: s.stop, Report: s.report,
	}
}

func (s *httpService) stop() {
	s.metrics.Load().Close()
	s.listener.Close()
}

func (s *httpService) report(n *status.Node) {
	if err := s.metrics.Load().Err(); err != nil {
		n.Alarms = append(n.Alarms, metricsAlarm(err))
	}
	if cfg, m := s.valid.Load(), s.p.mesh(); cfg != nil && m != nil {
		n.Page = api.PageURL(cfg, m.Addr())
	}
}

func metricsAlarm(err error) status.Alarm {
	a := status.NewAlarm(status.OfMetrics, fmt.Sprintf("metrics_listen cannot be opened (%v). Free the port or add the address, or change metrics_listen and reload", err))
	a.Subject = "metrics_listen"
	return a
}

// apply starts, moves or stops both listeners. Either may get the other's previous port.
func (s *httpService) apply(o *host.Offer) {
	at := s.metricsAddress(o)
	keepsListener := s.listener == nil || s.listener.Serves(o.Config.Mesh)
	if !keepsListener || !at.IsValid() {
		s.metrics.Swap(nil).Close()
	}
	s.applyMesh(o)
	if at.IsValid() && !s.metrics.Load().Serves(at, s.listener) {
		s.metrics.Load().Close()
		s.metrics.Store(s.api.ListenForMetrics(at, s.listener))
	}
}

// metricsAddress returns where to serve the metrics, or the zero value. A port of mesh.conf is left to its
// user, which may not have bound it yet, and raises an alarm.
func (s *httpService) metricsAddress(o *host.Offer) netip.AddrPort {
	const condition = "metrics_listen"
	at, mesh := o.Config.Metrics, o.Config.Mesh
	if at.IsValid() && mesh != nil && mesh.PortUser(at) != "" {
		s.p.alarms.Raise(condition, status.NewAlarm(status.OfMetrics,
			fmt.Sprintf("metrics_listen %s is closed, because %s uses that port. Choose another port and reload", at, mesh.PortUser(at))))
		return netip.AddrPort{}
	}
	s.p.alarms.Clear(condition)
	return at
}

// applyMesh starts, moves or stops the listener at http_listen, and rereads its certificate.
func (s *httpService) applyMesh(o *host.Offer) {
	cfg := o.Config.Mesh
	if s.listener != nil && !s.listener.Serves(cfg) {
		s.listener.Close()
		s.listener = nil
	}
	if cfg == nil {
		s.p.alarms.Clear("http_tls")
		s.p.alarms.WatchCertificates("http_tls", nil)
		return
	}
	if cfg.Fault == "" {
		s.valid.Store(cfg)
	}
	if s.listener == nil {
		s.listener = s.api.Listen(cfg, o.Config.RunDir)
		s.watchRenewals(s.listener)
	}
	s.loadTLS(facts.New(o.Inherited.State.Resolved.HTTPTLS))
}

// watchRenewals loads the files of http_tls whenever they are replaced, until the listener is closed.
func (s *httpService) watchRenewals(listener *api.Listener) {
	listener.OnRenewal(func() {
		hostAdapter{p: s.p}.OnLoop(func() {
			if s.listener == listener {
				s.loadTLS(facts.New(nil))
			}
		})
	})
}

// loadTLS gives the listener its certificate. After an error the previous one stays in use.
func (s *httpService) loadTLS(files *facts.Set) {
	s.p.alarms.Clear("http_tls")
	if err := s.listener.ReloadTLS(files.ReadFile); err == nil {
		s.tlsFiles = files
	} else {
		s.p.log.Warn("http_tls cannot be used", "err", err)
		s.p.alarms.Raise("http_tls", status.NewAlarm(status.OfCertificate,
			"http_tls of mesh.conf cannot be used until its files are fixed: "+err.Error()).
			WithTime(time.Now()).
			WithTry(status.Try(status.AboutHTTPS)))
	}
	s.p.alarms.WatchCertificates("http_tls", s.listener.Certificates())
}
